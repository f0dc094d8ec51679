"""An HTTP hook that answers a file's first call as the file's name says, and prints the calls that it accepts."""
import json
import os
import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

seen = set()


class Hook(BaseHTTPRequestHandler):
    def do_POST(self):
        path = json.loads(self.rfile.read(int(self.headers["Content-Length"])))["virtual_path"]
        answer = "200" if path in seen else path[1:]
        seen.add(path)
        if answer == "hangs":
            self.rfile.read()
            return
        if answer == "200":
            os.write(1, f"{path}\n".encode())
        self.send_response(int(answer))
        self.end_headers()


ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), Hook).serve_forever()
