"""Tests that hooks and directories trust their `ca_file`, and use `HTTPS_PROXY` only on request."""

import contextlib
import socketserver
import ssl

import paramiko
import pytest
from support.cluster import Cluster, User
from support.processes import run
from support.proxy import Proxy, answer


@pytest.mark.parametrize("uses_proxy", [True, False])
def test_a_hook_is_called_through_the_proxy_only_if_its_section_says_so(tmp_path, uses_proxy):
    certificate, key, hook, proxy = tmp_path / "crt", tmp_path / "key", Proxy(None), Proxy(None)
    request = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=hook.invalid"
    run("openssl", *request.split(), "-addext", "subjectAltName=DNS:hook.invalid", "-out", certificate, "-keyout", key)
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(certificate, key)

    class Tunnel(socketserver.StreamRequestHandler):
        def handle(self):
            b"".join(iter(self.rfile.readline, b"\r\n"))
            self.wfile.write(b"HTTP/1.1 200 OK\r\n\r\n")
            hook.finish_request(tls.wrap_socket(self.connection.dup(), server_side=True), self.client_address)

    proxy.RequestHandlerClass, hook.usual = Tunnel, answer(403)
    keys = f"ca_file = '{certificate}'\n" + "use_proxy = true\n" * uses_proxy
    settings = f"[actions]\nexecute_on = ['pre-upload']\nhook = 'https://hook.invalid/action'\n{keys}"
    settings += f"[[directory]]\nname = 'hook'\nkind = 'external-auth'\nhook = 'https://hook.invalid/login'\n{keys}"
    (tmp_path / "node").mkdir()
    with contextlib.contextmanager(Cluster(tmp_path / "node").serve)(settings, 1, {"HTTPS_PROXY": proxy.url}) as node:
        pytest.raises(OSError, User(node, node.files).client().write, "f", b"x")
        pytest.raises((paramiko.SSHException, EOFError), node.client, "stranger")
    assert {line for line, _ in hook.seen} == ({"POST /action", "POST /login"} if uses_proxy else set())
