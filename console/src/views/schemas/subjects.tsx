// Schemas: the subjects of the schema registry, which the broker filters and pages, and the look-up of an id.
import {
  getRegistryStatus,
  getRules,
  getSchemaById,
  isRegistryOff,
  type Subject,
  searchSubjects,
  typeName,
} from "../../api/registry";
import { count, plural } from "../../lib/format";
import { NORMAL, ON_REFRESH, SLOW, usePoll, useSettled } from "../../lib/poll";
import { link, type Params, setParams } from "../../lib/route";
import { FIRST_PAGE, Pager } from "../../ui/pager";
import { Card, Checkbox, type Children, Heading, Input, Loaded, Notice, State } from "../../ui/parts";
import { Table } from "../../ui/table";
import { DefinitionText, VersionLink } from "./definition";

/** The heading and the registry's status. The children appear only if the registry is on. */
export function RegistryPage({ subject, children }: { subject?: string } & Children) {
  const status = usePoll(getRegistryStatus, NORMAL);
  const rules = usePoll(() => getRules(subject), NORMAL, [subject]).data;
  const facts = [subject ? "Subject" : "The schema registry for Kafka clients"];
  if (rules) facts.push(`compatibility ${rules.level}`);
  if (rules && rules.mode !== "READWRITE") facts.push(`mode ${rules.mode}`);
  const unreadable = status.data?.unreadableRecords ?? 0;
  const isFrozen = rules?.mode.startsWith("READONLY");
  const reason = status.data?.reason ?? (isFrozen && `its mode is ${rules?.mode}`);
  return (
    <>
      <Heading title={subject ?? "Schemas"} about={facts.join(" · ")} />
      {reason && (
        <Notice tone="warn">
          <strong>Read-only:</strong> {reason}
        </Notice>
      )}
      {unreadable > 0 && (
        <Notice tone="warn">
          The registry cannot read {plural(unreadable, "record")} of the topic _schemas, so schemas may be missing.
        </Notice>
      )}
      {isRegistryOff(status.error) ? (
        <Notice tone="plain">
          <strong>Not available:</strong> {status.error?.message}
        </Notice>
      ) : (
        children
      )}
    </>
  );
}

function SchemaById({ id, context = "" }: { id: string; context?: string }) {
  const schema = usePoll(() => getSchemaById(id, context), ON_REFRESH, [id, context]);
  return (
    <Card title={`Schema ${id}`} aside={schema.data && typeName(schema.data)}>
      <Loaded from={schema}>
        {({ versions, ...definition }) => (
          <>
            <Table
              rows={versions}
              id={(row) => `${row.version} ${row.subject}`}
              limit={5}
              columns={[["Registered as", VersionLink]]}
            />
            <DefinitionText {...definition} context={context} />
          </>
        )}
      </Loaded>
    </Card>
  );
}

function SubjectName({ subject, deleted }: Subject) {
  return (
    <>
      <a href={link("schema", { name: subject })}>{subject}</a> {deleted && <State name="soft-deleted" />}
    </>
  );
}

function SubjectList({ params }: { params: Params }) {
  const query = { search: useSettled(params.search), after: params.after, deleted: params.deleted };
  return (
    <Loaded from={usePoll(() => searchSubjects(query), SLOW, [query])}>
      {({ total, offset, subjects }) => (
        <>
          <Table
            rows={subjects}
            id={(row) => row.subject}
            empty={query.search ? "No subject matches." : "There are no subjects yet."}
            columns={[
              ["Subject", SubjectName],
              ["Type", typeName],
              ["Compatibility", (row) => row.compatibilityLevel],
              ["Versions", (row) => count(row.versions), "number"],
              ["Latest version", (row) => row.version, "number"],
              ["Its id", (row) => row.id, "number"],
            ]}
          />
          {total > 0 && (
            <Pager total={total} offset={offset} rows={subjects.length} next={{ after: subjects.at(-1)?.subject }} />
          )}
        </>
      )}
    </Loaded>
  );
}

export function Subjects({ params }: { params: Params }) {
  const id = useSettled(params.id);
  const filter = (change: Params) => setParams({ id: null, context: null, ...FIRST_PAGE, ...change });
  return (
    <RegistryPage>
      <div class="card">
        <div class="toolbar">
          <Input
            label="Search"
            type="search"
            placeholder="Part of a subject"
            value={params.search ?? ""}
            onChange={(search) => filter({ search })}
          />
          <Input
            label="Schema id"
            type="search"
            value={params.id ?? ""}
            onChange={(text) => filter({ id: text.trim() })}
          />
          <Checkbox
            label="Include soft-deleted"
            checked={Boolean(params.deleted)}
            onChange={(checked) => filter({ deleted: checked ? "true" : "" })}
          />
        </div>
        {!id && <SubjectList params={params} />}
      </div>
      {id && <SchemaById id={id} context={params.context} />}
    </RegistryPage>
  );
}
