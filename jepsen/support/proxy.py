"""An HTTP proxy between the nodes and a store, with which tests intercept requests and inject faults."""
import http.client
import random
import re
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import botocore.auth
import botocore.awsrequest
import botocore.credentials


class Request(BaseHTTPRequestHandler):
    protocol_version, disable_nagle_algorithm = "HTTP/1.1", True

    def serve(self):
        self.body = self.rfile.read(int(self.headers.get("content-length", 0)))
        while self.headers["transfer-encoding"] and (chunk := self.rfile.read(int(self.rfile.readline(), 16) + 2)[:-2]):
            self.body += chunk
        del self.headers["transfer-encoding"]
        answer = self.server.action_for(f"{self.command} {self.path}", self.headers)(self)
        self.close_connection = answer is None
        if answer:
            status, headers, body = answer
            self.send_response_only(status)
            for name, value in ({"content-length": len(body)} | headers).items():
                self.send_header(name, value)
            self.end_headers()
            self.wfile.write(b"" if self.command == "HEAD" else body)

    do_GET = do_HEAD = do_PUT = do_POST = do_DELETE = serve

    def forward(self):
        store = http.client.HTTPConnection(self.server.target.removeprefix("http://"), timeout=120)
        store.request(self.command, self.path, self.body or None, self.headers)
        answer = store.getresponse()
        headers = {name.lower(): value for name, value in answer.getheaders() if name.lower() != "transfer-encoding"}
        return answer.status, headers, answer.read()


def reset(request):
    return None


def lose_answer(request):
    request.forward()


def answer(status, code=""):
    return lambda request: (status, {}, f"<Error><Code>{code}</Code></Error>".encode())


def slowly(request):
    time.sleep(0.3)
    return request.forward()


def unreliably(request):
    faults = [slowly, reset, lose_answer, answer(500), answer(502), answer(503, "SlowDown")]
    return random.choice([Request.forward] * 36 + faults)(request)


def without(s3, *dropped):
    """Forwards a request without these headers, signed anew with the store's own keys."""
    def forward(request):
        kept = {name: value for name, value in request.headers.items() if name not in ("authorization", *dropped)}
        anew = botocore.awsrequest.AWSRequest(request.command, request.server.url + request.path, kept, request.body)
        botocore.auth.S3SigV4Auth(botocore.credentials.Credentials(s3.key, s3.secret), "s3", "us-east-1").add_auth(anew)
        request.headers = dict(anew.headers)
        return request.forward()
    return forward


class Hold:
    """Delays a request, or only its response, until `release`."""

    def __init__(self, only_answer=False):
        self.only_answer = only_answer
        self.arrived, self.released, self.done = (threading.Event() for _ in range(3))

    def __call__(self, request):
        said = self.only_answer and request.forward()
        self.arrived.set()
        self.released.wait(120)
        self.said = said or request.forward()
        self.done.set()
        return self.said

    def wait(self):
        assert self.arrived.wait(60)

    def release(self):
        self.released.set()
        assert self.done.wait(60)


class Proxy(ThreadingHTTPServer):
    request_queue_size = 1024

    def __init__(self, target, address=("127.0.0.1", 0), tls=None):
        super().__init__(address, Request)
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_side=True)
        self.target, self.url = target, f"{'https' if tls else 'http'}://{address[0]}:{self.server_port}"
        self.rules, self.seen, self.usual, self.lock = [], [], Request.forward, threading.Lock()
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def once(self, pattern, action):
        self.rules.append((pattern, action))
        return action

    def action_for(self, line, headers):
        with self.lock:
            self.seen.append((line, headers))
            at = next((at for at, (pattern, _) in enumerate(self.rules) if re.search(pattern, line)), None)
            return self.usual if at is None else self.rules.pop(at)[1]

    def handle_error(self, *_):
        """Ignores errors, because tests kill nodes and stores on purpose."""
