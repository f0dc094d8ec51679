"""An OpenID provider whose every answer a test can break. The browser tests use real ones."""

import base64
import hashlib
import hmac
import json
import time
import uuid
from urllib.parse import parse_qsl, unquote_plus, urlsplit

from cryptography.hazmat.primitives.asymmetric import ec, ed25519, padding, rsa, utils
from cryptography.hazmat.primitives.hashes import SHA256, SHA384, SHA512

from support.proxy import Proxy

CLIENT_ID = "flotilla"
SECRET = "a secret: with+signs%"
KEYS = "/discovery/v2.0/keys"


def b64(data):
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()


def number(value, length=None):
    return b64(value.to_bytes(length or (value.bit_length() + 7) // 8, "big"))


def new_rsa_key():
    return rsa.generate_private_key(65537, 2048)


def public_rsa_key(key):
    numbers = key.public_key().public_numbers()
    return {"kty": "RSA", "n": number(numbers.n), "e": number(numbers.e)}


def reply(status, value):
    return status, {"content-type": "application/json"}, json.dumps(value).encode()


def without_none(fields):
    return {name: value for name, value in fields.items() if value is not None}


class Provider:
    def __init__(self, server=None):
        self.server = server or Proxy(None)
        self.server.usual = self.answer
        self.issuer = self.server.url
        self.rsa_key = new_rsa_key()
        self.ec_keys = {curve.key_size: ec.generate_private_key(curve) for curve in [ec.SECP256R1(), ec.SECP384R1()]}
        self.ed_key = ed25519.Ed25519PrivateKey.generate()
        # Entra lists an application's own key only under that application's id.
        self.own_key = new_rsa_key()
        self.more_token_fields = {}
        self.refuses_user_info = False
        self.metadata = {}
        self.grants = {}
        self.tokens = {}

    def settings(self, site, folder, **more):
        """Returns the section for a site, and writes the client's secret into a folder."""
        (folder / "client.secret").touch(0o600)
        (folder / "client.secret").write_text(SECRET + "\n")

        keys = {"issuer": self.issuer, "client_id": CLIENT_ID, "client_secret_file": str(folder / "client.secret")}
        keys |= {"name_claim": "preferred_username"} | more
        return f"[{site}.sign_on]\n" + "".join(f"{key} = {json.dumps(value)}\n" for key, value in keys.items())

    def authorize(self, url, name, token=None, info=None, **signing):
        """Logs a person in, and returns the callback's query. A claim that is None is left out."""
        asked = dict(parse_qsl(urlsplit(url).query))
        assert url.startswith(self.issuer + "/authorize?") and "openid" in asked["scope"].split()
        wanted = {"client_id": CLIENT_ID, "response_type": "code", "code_challenge_method": "S256"}
        assert wanted.items() <= asked.items()

        now = int(time.time())
        claims = {"iss": self.issuer, "aud": CLIENT_ID, "iat": now, "exp": now + 300, "nonce": asked["nonce"]}
        claims |= {"sub": f"id-{name}", "preferred_username": name} | (token or {})
        info = without_none({"sub": claims["sub"]} | (info or {}))

        code = uuid.uuid4().hex
        self.grants[code] = asked, self.signed(without_none(claims), **signing), info
        return {"code": code, "state": asked["state"], "iss": self.issuer}

    def signed(self, claims, alg="RS256", key=None):
        text = ".".join(b64(json.dumps(part).encode()) for part in [{"alg": alg, "typ": "JWT"}, claims]).encode()
        digest = {"384": SHA384, "512": SHA512}.get(alg[2:], SHA256)()
        if alg.startswith("ES"):
            pair = utils.decode_dss_signature(self.ec_keys[int(alg[2:])].sign(text, ec.ECDSA(digest)))
            signature = b"".join(half.to_bytes(digest.digest_size, "big") for half in pair)
        elif alg == "EdDSA":
            signature = self.ed_key.sign(text)
        elif alg.startswith(("RS", "PS")):
            pss = padding.PSS(padding.MGF1(digest), digest.digest_size)
            signature = (key or self.rsa_key).sign(text, padding.PKCS1v15() if alg[0] == "R" else pss, digest)
        else:
            signature = hmac.digest(SECRET.encode(), text, "sha256") if alg == "HS256" else b""
        return f"{text.decode()}.{b64(signature)}"

    def answer(self, request):
        # So do AWS's common firewall rules.
        if not request.headers["user-agent"]:
            return reply(403, {})

        if request.path == "/.well-known/openid-configuration":
            return reply(200, self.document())
        if request.path == KEYS:
            return reply(200, {"keys": self.public_keys()})
        if request.path == f"{KEYS}?appid={CLIENT_ID}":
            return reply(200, {"keys": [public_rsa_key(self.own_key)]})
        if request.path == "/token":
            return self.redeem(request)

        info = self.tokens.get(request.headers["authorization"].removeprefix("Bearer "))
        return reply(200, info) if info and not self.refuses_user_info else reply(401, {})

    def document(self):
        places = {"authorization_endpoint": "authorize", "token_endpoint": "token", "userinfo_endpoint": "info"}
        return {
            "issuer": self.issuer,
            "jwks_uri": self.issuer + KEYS,
            **{name: f"{self.issuer}/{path}" for name, path in places.items()},
            "response_types_supported": ["code"],
            "subject_types_supported": ["public"],
            "id_token_signing_alg_values_supported": ["RS256", "PS256", "ES256", "HS256", "none"],
        } | self.metadata

    def public_keys(self):
        keys = [public_rsa_key(self.rsa_key)]
        for bits, key in self.ec_keys.items():
            point = key.public_key().public_numbers()
            halves = {"x": number(point.x, bits // 8), "y": number(point.y, bits // 8)}
            keys.append({"kty": "EC", "crv": f"P-{bits}"} | halves)
        return [*keys, {"kty": "OKP", "crv": "Ed25519", "x": b64(self.ed_key.public_key().public_bytes_raw())}]

    def redeem(self, request):
        sent = dict(parse_qsl(request.body.decode()))
        client = [sent.get("client_id"), sent.get("client_secret")]
        if "token_endpoint_auth_methods_supported" not in self.metadata:
            basic = base64.b64decode(request.headers["authorization"].removeprefix("Basic ")).decode()
            client = [unquote_plus(half) for half in basic.split(":")]
        if client != [CLIENT_ID, SECRET]:
            return reply(401, {"error": "invalid_client"})

        asked, id_token, info = self.grants.pop(sent["code"], ({}, None, None))
        challenge = b64(hashlib.sha256(sent["code_verifier"].encode()).digest())
        if (asked.get("code_challenge"), asked.get("redirect_uri")) != (challenge, sent["redirect_uri"]):
            return reply(400, {"error": "invalid_grant"})

        access_token = uuid.uuid4().hex
        self.tokens[access_token] = info
        tokens = {"access_token": access_token, "token_type": "Bearer", "id_token": id_token}
        return reply(200, tokens | self.more_token_fields)
