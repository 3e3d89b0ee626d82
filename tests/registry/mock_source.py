"""Another schema registry, as far as its REST API is needed to move away from it."""

import http.server
import json
import threading
import urllib.parse


def error(code, message="not found"):
    return int(str(code)[:3]), {"error_code": code, "message": message}


def context_of(subject):
    return subject[: subject.index(":", 1) + 1] if subject.startswith(":.") else ""


def shown(row):
    return {name: value for name, value in row.items() if name != "deleted"}


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def serve(self):
        source = self.server.source
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        login = self.headers.get("Authorization")
        source.requests.append((self.command, self.path, login))
        if source.authorization and login != source.authorization:
            answer = error(401, "Unauthorized")
        else:
            answer = source.intercept(self.path) or source.answer(self.command, self.path, body)
        status, value, *headers = answer
        text = json.dumps(value).encode()
        self.send_response(status)
        for header in [("Content-Type", "application/json"), ("Content-Length", len(text)), *headers]:
            self.send_header(*header)
        self.end_headers()
        self.wfile.write(text)

    do_GET = do_POST = do_PUT = do_DELETE = serve  # noqa: N815

    def log_message(self, *_):
        pass


class MockSource:
    """A context manager that serves at `url`. Tests change its members directly. `tls` is a server's SSLContext."""

    def __init__(self, tls=None):
        self.rows = []  # the versions
        self.configs = {"": {"compatibilityLevel": "BACKWARD"}}  # by subject; "" is the whole registry
        self.modes = {"": "READWRITE"}
        self.max_id = 100_000
        self.page_size = 1000  # None: offset and limit are ignored
        self.authorization = None  # the header that requests must have
        self.intercept = lambda _path: None  # may return (status, JSON, (header, value)...)
        self.requests = []  # (method, path, Authorization)
        self.server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self.server.source = self
        if tls:
            self.server.socket = tls.wrap_socket(self.server.socket, server_side=True)
        self.url = f"{'https' if tls else 'http'}://127.0.0.1:{self.server.server_port}"

    def __enter__(self):
        threading.Thread(target=self.server.serve_forever, args=(0.01,), daemon=True).start()
        return self

    def __exit__(self, *_):
        self.server.shutdown()
        self.server.server_close()

    def add(self, subject, schema, **members):
        """Adds a version and returns its row. `members` may set id, version, deleted, schemaType and so on."""
        version = max((row["version"] for row in self.rows if row["subject"] == subject), default=0) + 1
        known = next((row["id"] for row in self.rows if row["schema"] == schema), self.max_id + 1)
        row = {"subject": subject, "version": version, "id": known, "schema": schema, "deleted": False} | members
        self.max_id = max(self.max_id, row["id"])
        self.rows.append(row)
        return row

    def page(self, items, query):
        return 200, items[int(query.get("offset", 0)) :][: self.page_size] if self.page_size else items

    def by_id(self, number, query):
        for row in self.rows:
            if row["id"] == number and context_of(row["subject"]) == context_of(query.get("subject", "")):
                return 200, shown(row) | ({"maxId": self.max_id} if "fetchMaxId" in query else {})
        return error(40403)

    def answer(self, method, target, body):
        path, _, text = target.partition("?")
        query = dict(urllib.parse.parse_qsl(text))
        parts = [urllib.parse.unquote(part) for part in path.split("/")[1:]]
        subject = "".join(parts[1:2])
        rows = [row for row in self.rows if query.get("deleted") == "true" or not row["deleted"]]
        own = {row["version"]: row for row in rows if row["subject"] == subject}
        answer = error(404)
        match method, *parts:
            case "GET", "subjects":
                answer = self.page(sorted({row["subject"] for row in rows}), query)
            case "GET", "subjects", _, "versions":
                answer = self.page(sorted(own), query) if own else error(40401)
            case "GET", "subjects", _, "versions", version:
                row = own.get(max(own, default=0) if version == "latest" else int(version))
                answer = (200, shown(row)) if row else error(40402)
            case "POST", "subjects", _, "versions":
                sent = json.loads(body)
                known = next((row for row in own.values() if row["schema"] == sent["schema"]), None)
                answer = 200, shown(known or self.add(subject, **sent))
            case "GET", "schemas", "ids", number:
                answer = self.by_id(int(number), query)
            case "GET", "config", *_:
                answer = (200, self.configs[subject]) if subject in self.configs else error(40408)
            case "GET", "mode", *_:
                mode = self.modes.get(subject, self.modes.get("") if "defaultToGlobal" in query else None)
                answer = (200, {"mode": mode}) if mode else error(40409)
        return answer
