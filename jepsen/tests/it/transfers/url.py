"""An HTTP hook that checks signatures, prints each event, and chooses its response by the file's name."""
import hmac
import json
import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer


class Hook(BaseHTTPRequestHandler):
    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        assert self.headers["Flotilla-Signature"] == "sha256=" + hmac.digest(b"sesame", body, "sha256").hex()
        assert (self.headers["Authorization"], self.headers["X-Team"]) == ("Basic YTpiQA==", "files")
        told = json.loads(body)
        path = told["virtual_path"]
        print(told["action"], told["username"], path, flush=True)
        if path == "/hangs":
            self.rfile.read()
        self.send_response({"/fails": 500, "/moved": 307, "/f": 204}.get(path, 200))
        self.end_headers()
        self.wfile.write(bytes(2 << 20 if path == "/loud" else 0))


ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), Hook).serve_forever()
