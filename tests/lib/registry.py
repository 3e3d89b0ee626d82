"""A broker with the schema registry's port on, and calls of that registry."""

import contextlib
import json
import urllib.parse

from brokers import Member
from oxbowd import end
from ports import free_port
from rest import request

MEDIA_TYPE = {"Content-Type": "application/vnd.schemaregistry.v1+json"}


def quoted(subject):
    return urllib.parse.quote(subject, safe="")


def avro_record(name, *fields):
    """The text of an Avro record whose fields are strings with a default, so that any two are compatible."""
    members = [{"name": field, "type": "string", "default": ""} for field in fields]
    return json.dumps({"type": "record", "name": name, "fields": members}, separators=(",", ":"))


class RegistryBroker(Member):
    """It keeps its port across restarts. A Cluster takes this class as its `member`."""

    registry_port = 0
    registry_on = True  # at the next start

    @property
    def registry_url(self):
        return f"http://127.0.0.1:{self.registry_port}"

    def command(self, *settings):
        self.registry_port = self.registry_port or free_port(self)
        port = [f"schemaRegistryPort={self.registry_port}"] if self.registry_on else []
        return super().command(*port, *settings)

    def registry(self, method, path, body=None, headers=None):
        """A request of the registry, with `body` as JSON. Errors are answers too."""
        text = None if body is None else json.dumps(body)
        return request(method, self.registry_url + path, text, MEDIA_TYPE | (headers or {}))

    def register(self, subject, schema, **members):
        """Registers a schema, which must succeed, and returns its id."""
        answer = self.registry("POST", f"/subjects/{quoted(subject)}/versions", {"schema": schema, **members})
        return answer.ok().json()["id"]


@contextlib.contextmanager
def checked_registry(folder):
    """Like oxbowd.checked_broker."""
    with RegistryBroker(folder) as broker:
        yield broker
        end(broker)
