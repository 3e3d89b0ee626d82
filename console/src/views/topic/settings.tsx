// The tabs of a topic that show its configs, its schema and its permissions.
import { getGrants, getSchemas, type KafkaTopic, kafkaName, type Topic, type TopicAcl } from "../../api/topics";
import { count, dateTime, words } from "../../lib/format";
import { indentIfJson } from "../../lib/payload";
import { ON_REFRESH, usePoll } from "../../lib/poll";
import { link, type Params, setParams } from "../../lib/route";
import { Opens } from "../../ui/action";
import { Card, Empty, Loaded, Notice, Permitted, Select, State } from "../../ui/parts";
import { Table } from "../../ui/table";
import { CreateAcl, DeleteAcl } from "../security/acls";
import { KafkaConfigs } from "./configs";
import { PulsarPolicies } from "./policies";

/** `kafka` is absent if Kafka clients cannot use the topic. */
type Props = { topic: Topic; kafka?: KafkaTopic };

/** The settings of the protocol that created the topic come first. */
export function Configs({ topic, kafka, mayChange }: Props & { mayChange: boolean }) {
  const cards = [
    <Card key="pulsar" title="Pulsar policies">
      <PulsarPolicies topic={topic} mayChange={mayChange} />
    </Card>,
    kafka && (
      <Card key="kafka" title="Kafka configs">
        <KafkaConfigs topic={topic} configs={kafka.configs} mayChange={mayChange} />
      </Card>
    ),
  ];
  return <>{kafka?.createdThroughKafka ? cards.reverse() : cards}</>;
}

function Definition({ data }: { data: string }) {
  if (!data) return <p class="muted">This type needs no definition.</p>;
  return <pre class="tall">{indentIfJson(data)}</pre>;
}

export function SchemaVersions({ topic, kafka, params }: Props & { params: Params }) {
  const schemas = usePoll(() => getSchemas(topic), ON_REFRESH);
  const subjects = <a href={link("schemas", { search: `${kafkaName(topic)}-` })}>Subjects in the schema registry</a>;
  return (
    <Card title="Schema" aside={kafka && subjects}>
      <Loaded from={schemas}>
        {(versions) => {
          const shown = versions.find((schema) => String(schema.version) === params.version) ?? versions.at(-1);
          if (!shown) return <Empty>This topic has no Pulsar schema.</Empty>;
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

function aclScope({ patternType, name }: TopicAcl): string {
  if (patternType === "PREFIXED") return `Topics that start with ${name}`;
  return name === "*" ? "All topics" : "This topic";
}

function KafkaAcls({ acls, authorization, editable }: KafkaTopic & { editable: boolean }) {
  if (!acls) return <Empty>ACLs are shown to roles that may describe the cluster.</Empty>;
  const rows = [...acls.entries].sort((a, b) => a.principal.localeCompare(b.principal));
  return (
    <>
      {!authorization && <Notice tone="warn">Authorization is off, so every client may do everything.</Notice>}
      {acls.damaged && <Notice tone="bad">Some of the stored ACLs are damaged, and are missing here.</Notice>}
      {acls.total > rows.length && (
        <Notice tone="plain">
          Showing {count(rows.length)} of {count(acls.total)}. oxbowctl acls list shows them all.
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
          editable && [
            "",
            (row) => <Opens dialog={<DeleteAcl acl={{ ...row, resourceType: "TOPIC" }} />}>Delete</Opens>,
            "actions",
          ],
        ]}
      />
    </>
  );
}

export function Permissions({ topic, kafka, superuser }: Props & { superuser: boolean }) {
  const editable = superuser && Boolean(kafka?.authorization);
  const create = editable && <Opens dialog={<CreateAcl topic={kafkaName(topic)} />}>Create ACL</Opens>;
  const grants = usePoll(() => getGrants(topic), ON_REFRESH);
  return (
    <>
      {kafka && (
        <Card title="Kafka ACLs" aside={<>A denial overrides every grant {create}</>}>
          <KafkaAcls {...kafka} editable={editable} />
        </Card>
      )}
      <Card title="Pulsar grants" aside="On the topic and its namespace. Superusers and the tenant's admins need none">
        <Permitted from={grants}>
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
        </Permitted>
      </Card>
    </>
  );
}
