#!/usr/bin/env python3
"""Writes oxbow/values.schema.json, which takes the names and ranges of `settings` from spec/config.json."""

import json
from pathlib import Path
from typing import Any

HERE = Path(__file__).resolve().parent
FILE = HERE / "oxbow/values.schema.json"
EXACT_MAX = 2**53  # Helm reads numbers as floats, so a larger one must be quoted
PEER = ("ipBlock", "namespaceSelector", "podSelector")
Schema = dict[str, Any]


def record(*optional: str, **fields: Schema) -> Schema:
    """A new value must be optional, because `helm upgrade --reuse-values` does not see its default."""
    required = [name for name in fields if name not in optional]
    return {"type": "object", "additionalProperties": False, "required": required, "properties": fields}


def text(pattern: str) -> Schema:
    return {"type": "string", "pattern": f"^({pattern})$"}


def integer(low: int, high: int) -> Schema:
    return {"type": "integer", "minimum": low, "maximum": high}


def array(items: Schema) -> Schema:
    return {"type": "array", "uniqueItems": True, "items": items}


def setting(key: dict[str, Any]) -> Schema:
    if key["type"] == "bool":
        return {"enum": [True, False, "true", "false"]}
    if key["type"] == "enum":
        return {"enum": key["values"]}
    if key["type"] == "float":
        return {"type": "number", "minimum": key["min"], "maximum": key["max"]}
    if key["type"] == "int":
        schema = integer(max(key["min"], -EXACT_MAX), min(key["max"], EXACT_MAX))
        return schema | (
            {"type": ["integer", "string"], "pattern": "^-?[0-9]{1,19}$"} if key["max"] > EXACT_MAX else {}
        )
    # A ConfigMap is no place for a secret, so such a setting must name a file. Otherwise any line will do that can be
    # put between one kind of quotes.
    return {"$ref": "#/definitions/secretFile" if key.get("secret") else "#/definitions/line"}


def schema() -> Schema:
    keys = json.loads((HERE.parents[1] / "spec/config.json").read_text())["keys"]
    name = r"[a-z0-9]([-a-z0-9.]*[a-z0-9])?"
    flag, anything, port = {"type": "boolean"}, {"type": "object"}, integer(1, 65535)
    strings = anything | {"additionalProperties": {"type": "string"}}
    labels = anything | {"additionalProperties": text(r"([A-Za-z0-9]([-\w.]{0,61}[A-Za-z0-9])?)?")}
    volume = text(r"[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?")
    quantity = {"type": ["string", "number"], "pattern": r"^[0-9]+(\.[0-9]+)?([mkMGT]|[KMGT]i)?$"}
    quantities = anything | {"additionalProperties": quantity}
    broker = record(
        *("kafkaPort", "pulsarPort", "annotations"),
        host=text(r"[-A-Za-z0-9.]+|\[[0-9A-Fa-f:]+\]"),
        kafkaPort=port,
        pulsarPort=port,
        annotations=strings,
    )
    service = {
        "type": {"enum": ["LoadBalancer", "NodePort", "ClusterIP"]},
        "annotations": strings,
        "labels": labels,
        "loadBalancerSourceRanges": array(
            text(r"(([0-9]{1,3}\.){3}[0-9]{1,3}|[0-9A-Fa-f]*:[0-9A-Fa-f.:]+)/[0-9]{1,3}")
        ),
        "loadBalancerClass": text(r"[-\w./]*"),
        "externalTrafficPolicy": {"enum": ["", "Cluster", "Local"]},
    }
    peers = array(record(*PEER, **dict.fromkeys(PEER, anything)))
    policy = {"enabled": flag, "clients": peers, "monitoring": peers, "outside": peers}
    zookeeper = r"zk:[-\w\[][-\w.:,\[\]]*(/[-\w.]+)*"
    postgresql = "postgres(ql)?://.*"  # a template checks the rest, because Helm's error would quote a password
    parameters = "endpoint|region|addressing|profile|encryption|kmsKey|account"
    values = record(
        *("global", "enabled", "fullnameOverride", "service", "networkPolicy", "podManagementPolicy", "zoneLabel"),
        *("extraVolumes", "extraVolumeMounts", "bucket", "postgresql", "restore", "schemaRegistry", "serviceAccount"),
        "advertise",
        **{"global": anything},  # Helm adds it to the values of a subchart
        enabled=flag,
        fullnameOverride=text(r"([a-z]([-a-z0-9]{0,50}[a-z0-9])?)?"),
        image=record(
            repository=text(r"([a-z0-9][-a-z0-9._]*(:[0-9]+)?/)?[a-z0-9][-a-z0-9._/]*"),
            tag=text(r"(\w[-\w.]*(@sha256:[0-9a-f]{64})?)?"),
            pullPolicy={"enum": ["Always", "IfNotPresent", "Never"]},
            pullSecrets=array(text(name)),
        ),
        replicas=integer(0, 100),
        cluster=record(
            name=text(r"[-=:.\w]*"),
            metadataStoreUrl=text(f"({zookeeper}|{postgresql})?"),
            bookkeeperMetadataServiceUri=text(r"((zk(\+[a-z]+)?://|metadata-store:zk:)[-\w.:,;\[\]]+(/[-\w.]+)*)?"),
            guest=flag,
        ),
        postgresql=record(
            *("passwordSecret", "passwordKey"), passwordSecret=text(f"({name})?"), passwordKey=text(r"[-\w.]*")
        ),
        bucket=record(
            *("url", "credentialsSecret", "roleArn"),
            url=text(rf"((s3|gs|azblob)://[-a-z0-9._]+(/[-\w.]+)*/?([?&]({parameters})=[-\w.:/%\[\]]+)*)?"),
            credentialsSecret=text(f"({name})?"),
            roleArn=text(r"(arn:[-\w+=,.@:/]+)?"),
        ),
        settings=anything | {"additionalProperties": False, "properties": {key["name"]: setting(key) for key in keys}},
        secrets=array(text(name)),
        tls=record(secretName=text(f"({name})?"), caKey=text(r"[-\w.]*"), keepPlainPorts=flag),
        schemaRegistry=record("enabled", enabled=flag),
        service=record(*service, **service),
        advertise={"enum": ["", "service", "pod"]},
        outside=record(*service.keys() - {"type"}, brokers=array(broker), **service, allowWithoutAuthentication=flag),
        networkPolicy=record(*policy, **policy),
        persistence=record(
            "existingClaim",
            enabled=flag,
            size=text(r"[1-9][0-9]*[GT]i?"),
            storageClass=text(f"({name})?"),
            existingClaim=text(f"({name})?"),
        ),
        resources=record("requests", "limits", requests=quantities, limits=quantities),
        shutdown=record(delaySeconds=integer(0, 3600), timeoutSeconds=integer(1, 3600)),
        restore=record(
            *("enabled", "acceptLoss", "extraArgs"),
            enabled=flag,
            acceptLoss=text("([0-9a-f]{12})?"),
            extraArgs=array(text("--[-a-z]+=.+")),
        ),
        startupSeconds=integer(10, 86400),
        minReadySeconds=integer(0, 3600),
        podManagementPolicy={"enum": ["", "OrderedReady", "Parallel"]},
        podDisruptionBudget=record(enabled=flag),
        podMonitor=record(enabled=flag, labels=labels, endpoint=anything),
        podSecurityContext=anything,
        bindAddress={"enum": ["0.0.0.0", "::"]},
        clusterDomain=text(name),
        zoneLabel=text(r"([a-z0-9.-]+/)?[A-Za-z0-9_.-]*"),
        affinity=anything,
        nodeSelector=labels,
        tolerations=array(anything),
        topologySpreadConstraints=array(anything),
        priorityClassName=text(f"({name})?"),
        serviceAccountName=text(f"({name})?"),
        serviceAccount=record("create", "annotations", create=flag, annotations=strings),
        podAnnotations=strings,
        podLabels=labels,
        extraEnv=array(
            record("value", "valueFrom", name=text(r"[-\w.]+"), value={"type": "string"}, valueFrom=anything)
        ),
        extraVolumes=array(anything | {"required": ["name"], "properties": {"name": volume}}),
        extraVolumeMounts=array(
            anything | {"required": ["name", "mountPath"], "properties": {"name": volume, "mountPath": text("/[^:]+")}}
        ),
    )
    definitions = {
        "line": text(r"""[^"\x00-\x1f]*|[^'\x00-\x1f]*"""),
        "secretFile": text(r"""((file://|tlsCertFile:)?/[-\w./:,]+)?"""),
    }
    return {"$schema": "http://json-schema.org/draft-07/schema#", **values, "definitions": definitions}


def render(value: Any, indent: str = "") -> str:
    """JSON in which an object takes one line if that is short enough."""
    line = json.dumps(value)
    if len(line) <= 130 or not isinstance(value, dict):
        return line
    members = (f"{indent}  {json.dumps(name)}: {render(member, indent + '  ')}" for name, member in value.items())
    return "{\n" + ",\n".join(members) + f"\n{indent}}}"


def content() -> str:
    return render(schema()) + "\n"


if __name__ == "__main__":
    FILE.write_text(content())
