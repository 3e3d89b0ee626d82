"""Random topics, configs, ACLs, users and quotas, declared and read back as Terraform and Strimzi do it."""

import random
from dataclasses import dataclass, field
from typing import Any

import client_quotas
from kafka_security import (
    ALLOW,
    DENY,
    EVERYTHING,
    LITERAL,
    PREFIXED,
    RESOURCES,
    Acl,
    Client,
    Operation,
    acl,
    credential,
)
from protocol import Error
from waiting import wait_for

TOPIC, SET, DELETE, OWN = 2, 0, 1, 1
BOOLEAN, STRING, INT, LONG, DOUBLE, LIST = 1, 2, 3, 5, 6, 7
NUMBERS = [-2, -1, 0, 1, 4, 9, 17, 22, 1000, 2**20, 10 * 2**20, 86400000, 2**31 - 1, 2**31, 2**63 - 1]
NUMBERS += [-5, " 2000000 ", "+2000000", "02000000", "1e7", "2.0", ""]
VALUES: dict[int | str, list[Any]] = {
    BOOLEAN: ["true", "false", "TRUE", " false", "yes"],
    INT: NUMBERS,
    LONG: NUMBERS,
    DOUBLE: ["0.01", "0.5", "0.75", "0", "1", "1.0", "0.50", ".3", "1e-2", "0.0001", "1.5", "-0.1", "half"],
    LIST: ["", "*", "0:0", "0:1,1:0", "0:1, 1:0", "0:1,0:1", "0", "*,0:1", "a:b"],
    "cleanup.policy": ["delete", "compact", "compact,delete", "delete, compact", "delete,delete", "", "Delete", "none"],
    "compression.type": ["producer", "uncompressed", "gzip", "snappy", "lz4", "zstd", " zstd", "ZSTD", "none"],
    "message.timestamp.type": ["CreateTime", "LogAppendTime", "createtime"],
}
QUOTAS = ["producer_byte_rate", "consumer_byte_rate", "request_percentage", "controller_mutation_rate"]
RATES = [1.0, 55.0, 1048576.0, 2.0**40, 12.5, 0.25, -1.0]
Entity = tuple[tuple[str, str | None], ...]


@dataclass
class Declaration:
    """Every name begins with `prefix`. What it does not list is to be removed."""

    prefix: str
    topics: dict[str, tuple[int, dict[str, str]]] = field(default_factory=dict)  # partitions and configs
    acls: list[Acl] = field(default_factory=list)
    users: dict[tuple[str, int], int] = field(default_factory=dict)  # iterations, by name and bits
    quotas: dict[Entity, dict[str, float]] = field(default_factory=dict)


def acl_text(each: Acl) -> str:
    entry = f"{'DENY' if each['permission_type'] == DENY else 'ALLOW'} {each['principal']} {int(each['operation'])}"
    resource = f"{each['resource_type']} {each['resource_pattern_type']} {each['resource_name']}"
    return f"acl {entry} on {resource} from {each['host']}"


def random_acl(rng: random.Random, prefix: str) -> Acl:
    resource = rng.choice(list(RESOURCES))
    name = "kafka-cluster" if resource == "cluster" else prefix + rng.choice(["", "a", "*", "ü b"])
    return acl(
        prefix + rng.choice(["app", "CN=a,O=b", "*"]),
        rng.choice(list(Operation)).name,
        resource,
        name,
        resource_pattern_type=rng.choice([LITERAL, LITERAL, PREFIXED]),
        permission_type=rng.choice([ALLOW, ALLOW, DENY]),
        host=rng.choice(["*", "*", "192.0.2.1", "2001:db8::1", "2001:db8:0:0:0:0:0:1"]),
    )


def random_declaration(rng: random.Random, prefix: str, types: dict[str, int]) -> Declaration:
    """`types` has the type of each config. Some values are invalid."""

    def some(items: list[Any], most: int) -> list[Any]:
        return rng.sample(items, rng.randint(1, most))

    wanted = Declaration(prefix)
    for name in rng.sample("abcde", 4):
        configs = {key: str(rng.choice(VALUES.get(key) or VALUES[types[key]])) for key in some(sorted(types), 12)}
        wanted.topics[prefix + name] = rng.randint(1, 3), configs
    wanted.acls = [random_acl(rng, prefix) for _ in range(12)]
    for user in some([(prefix + name, bits) for name in ("app", "CN=a,O=b", "ü") for bits in (256, 512)], 5):
        wanted.users[user] = rng.choice([4096, 4096, 8192, 16384, 4095, 16385])
    user, client = ("user", prefix + "app"), ("client-id", prefix + "a/b c")
    for entity in some([(user,), (client,), (client, user), (("client-id", None), user), (client, ("user", None))], 4):
        wanted.quotas[entity] = {key: rng.choice(RATES[:4] * 3 + RATES) for key in some(QUOTAS, 4)}
    return wanted


class Operator:
    """Brings one cluster to a declaration. `outcomes` has the error of each change, by a description of that change."""

    def __init__(self, client: Client, prefix: str) -> None:
        self.client, self.prefix = client, prefix
        self.outcomes: dict[str, str] = {}

    def note(self, change: str, code: int) -> None:
        self.outcomes[change] = Error(code).name

    def settle(self) -> None:
        """Kafka answers before its broker shows a change. It shows them in order, and ACLs last."""
        marker = acl("marker", "READ", "group", f"marker-{self.prefix}")
        self.client.call("CreateAcls", 3, creations=[marker])
        wait_for(lambda: self.client.acls(principal_filter="User:marker"), "the marker", 60)
        self.client.delete_acls(principal_filter="User:marker")

    def topics(self) -> dict[str, Any]:
        found = self.client.call("Metadata", 12, topics=None).topics
        return {topic.name: topic for topic in found if topic.name.startswith(self.prefix)}

    def configs(self, name: str) -> list[Any]:
        resource = {"resource_type": TOPIC, "resource_name": name, "configuration_keys": None}
        return self.client.call("DescribeConfigs", 4, resources=[resource]).results[0].configs

    def acls(self) -> list[Acl]:
        return [each for each in self.client.acls() if each["principal"].startswith(f"User:{self.prefix}")]

    def users(self) -> dict[tuple[str, int], int]:
        found = self.client.call("DescribeUserScramCredentials", 0, users=None).results
        ours = (user for user in found if user.user.startswith(self.prefix))
        return {(user.user, 256 * c.mechanism): c.iterations for user in ours for c in user.credential_infos}

    def quotas(self) -> dict[Entity, dict[str, float]]:
        found = client_quotas.listed(client_quotas.describe(self.client))
        return {tuple(sorted(entity.items())): values for entity, values in found if self.prefix in str(entity)}

    def read(self) -> dict[str, Any]:
        """One flat dict, so that a difference has a name."""
        state: dict[str, Any] = {}
        for name, topic in self.topics().items():
            state[f"topic {name}"] = [len(partition.replica_nodes) for partition in topic.partitions]
            for config in self.configs(name):
                state[f"config {config.name} of {name}"] = config.value, config.config_source == OWN
        state |= {acl_text(each): True for each in self.acls()}
        state |= {f"user {user}": iterations for user, iterations in self.users().items()}
        return state | {f"quota {entity}": values for entity, values in self.quotas().items()}

    def alter(self, name: str, key: str, value: str | None) -> None:
        edit = {"name": key, "value": value, "config_operation": DELETE if value is None else SET}
        resource = {"resource_type": TOPIC, "resource_name": name, "configs": [edit]}
        (result,) = self.client.call("IncrementalAlterConfigs", 1, resources=[resource]).responses
        self.note(f"alter {key}={value} of {name}", result.error_code)

    def create(self, name: str, partitions: int, configs: dict[str, str]) -> int:
        topic = {"name": name, "num_partitions": partitions, "replication_factor": -1}
        topic["configs"] = [{"name": key, "value": value} for key, value in configs.items()]
        return self.client.call("CreateTopics", 7, topics=[topic], timeout_ms=60000).topics[0].error_code

    def declare_topics(self, wanted: Declaration) -> None:
        """Each config is also set by itself, so that an invalid one hides no other."""
        present = self.topics()
        for name in sorted(present.keys() - wanted.topics.keys()):
            (result,) = self.client.call("DeleteTopics", 6, topics=[{"name": name}], timeout_ms=60000).responses
            self.note(f"delete {name}", result.error_code)
        for name, (partitions, configs) in wanted.topics.items():
            first = dict(list(configs.items())[:1])
            code = self.create(name, partitions, first)
            self.note(f"create {' '.join(f'{k}={v}' for k, v in first.items())} of {name}", code)
            if code == Error.INVALID_CONFIG:
                self.create(name, partitions, {})
            growth = {"name": name, "count": partitions, "assignments": None}
            (result,) = self.client.call("CreatePartitions", 3, topics=[growth], timeout_ms=60000).results
            self.note(f"grow {name}", result.error_code)
            stale = {c.name for c in self.configs(name) if c.config_source == OWN} if name in present else set()
            for key in sorted(stale | configs.keys()):
                self.alter(name, key, configs.get(key))

    def declare_acls(self, wanted: Declaration) -> None:
        filters = {"resource_type": "resource_type_filter", "resource_name": "resource_name_filter"}
        filters |= {
            "resource_pattern_type": "pattern_type_filter",
            "principal": "principal_filter",
            "host": "host_filter",
        }
        for each in self.acls():
            if each not in wanted.acls:
                exact = EVERYTHING | {filters.get(key, key): value for key, value in each.items()}
                (result,) = self.client.call("DeleteAcls", 3, filters=[exact]).filter_results
                self.outcomes[f"delete {acl_text(each)}"] = f"{len(result.matching_acls)} deleted"
        results = self.client.call("CreateAcls", 3, creations=wanted.acls).results
        for each, result in zip(wanted.acls, results, strict=True):
            self.note(f"create {acl_text(each)}", result.error_code)

    def declare_users(self, wanted: Declaration) -> None:
        for name, bits in sorted(self.users().keys() | wanted.users.keys()):
            change: dict[str, Any] = {"deletions": [{"name": name, "mechanism": bits // 256}]}
            if (name, bits) in wanted.users:
                change = {"upsertions": [credential(name, bits) | {"iterations": wanted.users[name, bits]}]}
            (result,) = self.client.call("AlterUserScramCredentials", 0, **change).results
            self.note(f"alter user {name} {bits} {wanted.users.get((name, bits))}", result.error_code)

    def declare_quotas(self, wanted: Declaration) -> None:
        for entity in sorted(self.quotas().keys() | wanted.quotas.keys(), key=str):
            values = dict.fromkeys(QUOTAS) | wanted.quotas.get(entity, {})
            (result,) = client_quotas.alter(self.client, client_quotas.entry(dict(entity), **values))
            self.note(f"alter quota {entity} {values}", result.error_code)

    def declare(self, wanted: Declaration) -> dict[str, Any]:
        """Returns what reads back."""
        self.outcomes = {}
        self.declare_topics(wanted)
        self.declare_acls(wanted)
        self.declare_users(wanted)
        self.declare_quotas(wanted)
        self.settle()
        return self.read()
