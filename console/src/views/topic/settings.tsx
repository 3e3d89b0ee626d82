// The tabs of a topic that show its configs, its schema and its permissions.
import { hasStatus } from "../../api/client";
import { type Acl, getGrants, getPolicies, getSchemas, type KafkaTopic, type Topic } from "../../api/topics";
import { bytes, count, dateTime, duration, words } from "../../lib/format";
import { indentJson } from "../../lib/payload";
import { ON_REFRESH, type Polled, usePoll } from "../../lib/poll";
import { type Params, setParams } from "../../lib/route";
import { Card, type Children, Empty, Loaded, Notice, Select, State } from "../../ui/parts";
import { Table } from "../../ui/table";

/** `kafka` is absent if Kafka clients cannot use the topic. */
type Props = { topic: Topic; kafka?: KafkaTopic };

const SOURCES = {
  topic: "This topic",
  namespace: "The namespace",
  broker: "The broker's default",
  default: "Kafka's default",
};

/** A refusal is expected for most roles, so it is not shown as an error. */
function ForAdmins<T>({ from, children }: { from: Polled<T>; children: (data: T) => Children["children"] }) {
  if (hasStatus(from.error, 403)) return <Empty>{from.error?.message}</Empty>;
  return <Loaded from={from}>{children}</Loaded>;
}

/** A long number of milliseconds or bytes in a unit that can be read. */
function meaning(name: string, value: string): string {
  const number = Number(value);
  if (!/\.(ms|bytes)$/.test(name) || (number >= 0 && number < 1000)) return "";
  if (number < 0 || number > Number.MAX_SAFE_INTEGER) return "(no limit)";
  return `(${name.endsWith(".ms") ? duration(number) : bytes(number)})`;
}

function KafkaConfigs({ configs }: KafkaTopic) {
  if (!configs) return <Empty>Your role may not read this topic's configs.</Empty>;
  const rank = { topic: 0, namespace: 1, broker: 2, default: 3 };
  const rows = configs.filter((config) => config.enforced || config.source === "topic");
  return (
    <Table
      rows={rows.sort((a, b) => rank[a.source] - rank[b.source])}
      id={(row) => row.name}
      columns={[
        ["Config", (row) => (row.source === "topic" ? <strong>{row.name}</strong> : row.name)],
        [
          "Value",
          (row) => (
            <>
              <code>{row.value}</code> <span class="muted">{meaning(row.name, row.value)}</span>{" "}
              {!row.enforced && <State name="no effect" />}
              {row.remedy && <div class="muted">{row.remedy}</div>}
            </>
          ),
        ],
        ["Source", (row) => <span class={row.source === "topic" ? "" : "muted"}>{SOURCES[row.source]}</span>],
        ["Set by", (row) => <span class="muted">{row.source !== "default" && row.setBy}</span>],
      ]}
    />
  );
}

function PulsarPolicies({ topic }: Props) {
  const policies = usePoll(() => getPolicies(topic), ON_REFRESH);
  const limit = (value: number, unit: number, format: (value: number) => string) =>
    value < 0 ? "no limit" : format(value * unit);
  return (
    <ForAdmins from={policies}>
      {({ retention, messageTTL, deduplicationEnabled, compactionThreshold }) => {
        const time = retention?.retentionTimeInMinutes;
        const size = retention?.retentionSizeInMB;
        const kept = time && size && `${limit(time, 60_000, duration)} in time, ${limit(size, 2 ** 20, bytes)} in size`;
        return (
          <Table
            rows={[
              ["Retention of acknowledged messages", kept || "none"],
              ["Message TTL", messageTTL ? duration(messageTTL * 1000) : "none"],
              ["Deduplication", deduplicationEnabled ? "on" : "off"],
              ["Compaction threshold", compactionThreshold ? bytes(compactionThreshold) : "none"],
            ]}
            id={([name]) => name ?? ""}
            columns={[
              ["Policy", ([name]) => name],
              ["In force", ([, value]) => value],
            ]}
          />
        );
      }}
    </ForAdmins>
  );
}

export function Configs({ topic, kafka }: Props) {
  return (
    <>
      <Card title="Pulsar policies">
        <PulsarPolicies topic={topic} />
      </Card>
      {kafka && (
        <Card title="Kafka configs">
          <KafkaConfigs {...kafka} />
        </Card>
      )}
    </>
  );
}

function Definition({ data }: { data: string }) {
  if (!data) return <p class="muted">This type needs no definition.</p>;
  try {
    return <pre class="tall">{indentJson(data)}</pre>;
  } catch {
    return <pre class="tall">{data}</pre>;
  }
}

export function SchemaVersions({ topic, kafka, params }: Props & { params: Params }) {
  const schemas = usePoll(() => getSchemas(topic), ON_REFRESH);
  const elsewhere = kafka ? " Kafka clients keep their schemas in a separate registry, which is not shown here." : "";
  return (
    <Card title="Schema">
      <Loaded from={schemas}>
        {(versions) => {
          const shown = versions.find((schema) => String(schema.version) === params.version) ?? versions.at(-1);
          if (!shown) return <Empty>This topic has no schema.{elsewhere}</Empty>;
          const properties = Object.entries(shown.properties ?? {});
          return (
            <>
              <div class="heading">
                <span>
                  <span class="badge plain">{shown.type}</span>{" "}
                  <span class="muted">{shown.timestamp > 0 && `registered at ${dateTime(shown.timestamp)}`}</span>
                </span>
                <Select
                  label="Version"
                  value={String(shown.version)}
                  options={versions.map((schema) => String(schema.version)).reverse()}
                  onChange={(version) => setParams({ version })}
                />
              </div>
              <Definition data={shown.data} />
              {properties.length > 0 && (
                <Table
                  rows={properties}
                  id={([name]) => name}
                  columns={[
                    ["Property", ([name]) => name],
                    ["Value", ([, value]) => value],
                  ]}
                />
              )}
            </>
          );
        }}
      </Loaded>
    </Card>
  );
}

function aclScope({ patternType, name }: Acl): string {
  if (patternType === "PREFIXED") return `Topics that start with ${name}`;
  return name === "*" ? "All topics" : "This topic";
}

function KafkaAcls({ acls, authorization }: KafkaTopic) {
  if (!acls) return <Empty>ACLs are shown to roles that may describe the cluster.</Empty>;
  const rows = [...acls.entries].sort((a, b) => a.principal.localeCompare(b.principal));
  return (
    <>
      {!authorization && <Notice tone="warn">Authorization is off, so every client may do everything.</Notice>}
      {acls.damaged && <Notice tone="bad">Some of the stored ACLs are damaged, and are missing here.</Notice>}
      {acls.total > rows.length && (
        <Notice tone="plain">
          Showing {count(rows.length)} of {count(acls.total)}. kafka-acls.sh lists them all.
        </Notice>
      )}
      <Table
        rows={rows}
        id={(row) => rows.indexOf(row)}
        empty="No ACL covers this topic."
        columns={[
          ["Principal", (row) => row.principal],
          ["Permission", (row) => <State name={row.permission} />],
          ["Operation", (row) => words(row.operation)],
          ["From host", (row) => (row.host === "*" ? "Any" : row.host)],
          [
            "Applies to",
            (row) => (
              <>
                {aclScope(row)} <span class="muted">{row.mirror && `copied by mirror ${row.mirror}`}</span>
                {authorization && row.warning && <Notice tone="warn">Warning: {row.warning}.</Notice>}
              </>
            ),
          ],
        ]}
      />
    </>
  );
}

export function Permissions({ topic, kafka }: Props) {
  const grants = usePoll(() => getGrants(topic), ON_REFRESH);
  return (
    <>
      {kafka && (
        <Card title="Kafka ACLs" aside="A denial overrides every grant">
          <KafkaAcls {...kafka} />
        </Card>
      )}
      <Card title="Pulsar grants" aside="On the topic and its namespace. Superusers and the tenant's admins need none">
        <ForAdmins from={grants}>
          {(roles) => (
            <Table
              rows={Object.entries(roles).sort(([a], [b]) => a.localeCompare(b))}
              id={([role]) => role}
              empty="No role has a grant."
              columns={[
                ["Role", ([role]) => role],
                ["Actions", ([, actions]) => [...actions].sort().join(", ")],
              ]}
            />
          )}
        </ForAdmins>
      </Card>
    </>
  );
}
