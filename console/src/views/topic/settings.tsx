// The tabs of a topic that show its configs, its schema and its permissions.
import { getTopicSubjects, typeName, type Version } from "../../api/registry";
import { getGrants, getSchemas, type KafkaTopic, kafkaName, type Topic, type TopicAcl } from "../../api/topics";
import { count, dateTime, words } from "../../lib/format";
import { indentIfJson } from "../../lib/payload";
import { ON_REFRESH, usePoll } from "../../lib/poll";
import { link, type Params, setParams } from "../../lib/route";
import { Opens } from "../../ui/action";
import { Card, Empty, Loaded, Notice, Permitted, Select, State } from "../../ui/parts";
import { Table } from "../../ui/table";
import { contextOf, DefinitionText, VersionLink } from "../schemas/definition";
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

function Subjects({ topic }: Props) {
  const subjects = usePoll(() => getTopicSubjects(topic), ON_REFRESH);
  const search = <a href={link("schemas", { search: `${kafkaName(topic)}-` })}>Subjects in the schema registry</a>;
  const part = (title: string, version?: Version) =>
    version && (
      <section class="part stack" aria-label={title}>
        <header class="row">
          <h3>{title}</h3>
          <VersionLink {...version} />
          <span class="badge plain">{typeName(version)}</span>
          <span class="muted">id {version.id}</span>
        </header>
        <DefinitionText {...version} context={contextOf(version.subject)} />
      </section>
    );
  return (
    <Card title="Subjects" aside={search}>
      <Permitted from={subjects}>
        {({ key, value, isOff }) => (
          <>
            {part("Value", value)}
            {part("Key", key)}
            {!key && !value && (
              <Empty>
                {isOff ? "The schema registry is off." : "This topic has no subject for its keys or values."}
              </Empty>
            )}
          </>
        )}
      </Permitted>
    </Card>
  );
}

/** The schemas of the protocol that created the topic come first. */
export function Schemas({ topic, kafka, params }: Props & { params: Params }) {
  const cards = [
    <SchemaVersions key="pulsar" topic={topic} params={params} />,
    kafka && <Subjects key="kafka" topic={topic} />,
  ];
  return <>{kafka?.createdThroughKafka ? cards.reverse() : cards}</>;
}

function SchemaVersions({ topic, params }: Props & { params: Params }) {
  const schemas = usePoll(() => getSchemas(topic), ON_REFRESH);
  return (
    <Card title="Pulsar schema">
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
