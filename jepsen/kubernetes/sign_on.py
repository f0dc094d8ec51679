"""sign_on.py BEGIN END USE: signs Ann on to the portal, each step at another address. It runs on the operator's machine."""

import ssl
import sys

import requests
import urllib3
from support.openid import Provider
from support.proxy import Proxy

ADDRESS = ("10.202.0.2", 9443)


def main(begin: str, end: str, use: str) -> None:
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain("provider.pem", "provider.key")
    provider = Provider(Proxy(None, ADDRESS, tls))

    # The portal's certificate names no pod.
    urllib3.disable_warnings()
    options = {"allow_redirects": False, "verify": False, "timeout": 30}
    begun = requests.get(f"https://{begin}/web/oidc/login", **options)
    assert begun.status_code == 303, begun.text

    answer = provider.authorize(
        begun.headers["location"], "ann", token={"email": "ann@example.com", "email_verified": True}
    )
    ended = requests.get(f"https://{end}/web/oidc/redirect", params=answer, cookies=dict(begun.cookies), **options)
    assert ended.status_code == 303, ended.text

    print(requests.get(f"https://{use}/browse/", cookies=dict(ended.cookies), **options).text)


if __name__ == "__main__":
    main(*sys.argv[1:])
