// One subject: its versions, the comparison of two, and the check of a new schema.
import { useState } from "preact/hooks";
import {
  checkSchema,
  type Definition,
  getReferrers,
  getVersion,
  getVersionNumbers,
  SCHEMA_TYPES,
  type SchemaType,
  typeName,
  type Verdict,
  type Version,
} from "../../api/registry";
import { pairLines } from "../../lib/format";
import { indentIfJson } from "../../lib/payload";
import { NORMAL, ON_REFRESH, usePoll, useTask } from "../../lib/poll";
import { link, linkHere, type Params, setParams } from "../../lib/route";
import { Pager } from "../../ui/pager";
import { Card, Empty, Failure, Input, List, Loaded, Notice, Select, State, Tabs } from "../../ui/parts";
import { Table } from "../../ui/table";
import { contextOf, DefinitionText, Difference } from "./definition";
import { RegistryPage } from "./subjects";

const TABS = { definition: "Definition", compare: "Compare", check: "Check a new schema" };
/** Each row costs a request. */
const VERSIONS_A_PAGE = 5;

type Props = { subject: string; all: number[]; live: number[]; params: Params };
type TabProps = Props & { shown: Version };

function Versions({ subject, all, live, params }: Props) {
  const offset = all.filter((number) => number >= Number(params.after)).length;
  const page = all.slice(offset, offset + VERSIONS_A_PAGE);
  const rows = usePoll(() => Promise.all(page.map((number) => getVersion(subject, number))), ON_REFRESH, page);
  const name = ({ version }: Version) => (
    <>
      <a href={linkHere({ version, against: null })}>Version {version}</a>{" "}
      {!live.includes(version) && <State name="soft-deleted" />}
    </>
  );
  return (
    <Card title="Versions">
      <Loaded from={rows}>
        {(data) => (
          <Table
            rows={data}
            id={(row) => row.version}
            columns={[
              ["Version", name],
              ["Type", typeName],
              ["Id", (row) => row.id, "number"],
            ]}
          />
        )}
      </Loaded>
      {all.length > page.length && (
        <Pager total={all.length} offset={offset} rows={page.length} next={{ after: page.at(-1) }} />
      )}
    </Card>
  );
}

function Shown({ subject, shown }: TabProps) {
  const referrers = usePoll(() => getReferrers(shown), ON_REFRESH).data ?? [];
  const context = contextOf(subject);
  const referrer = (id: number) => <a href={link("schemas", { id, context })}>Schema {id}</a>;
  return (
    <Card title={`Version ${shown.version}`} aside={`${typeName(shown)} · id ${shown.id}`}>
      {referrers.length > 0 && <Table rows={referrers} id={Number} limit={5} columns={[["Referenced by", referrer]]} />}
      <DefinitionText {...shown} context={context} />
    </Card>
  );
}

function Reasons({ verdict: { is_compatible, messages = [] }, text }: { verdict: Verdict; text: string }) {
  return (
    <Notice tone={is_compatible ? "good" : "warn"}>
      <strong>{text}</strong>
      <List items={messages} />
    </Notice>
  );
}

/** The registry's reasons speak of the old and the new schema, so the newer version is always the one checked. */
function Direction({ older, newer, level }: { older: Version; newer: Version; level: string }) {
  const verdict = usePoll(() => checkSchema(newer.subject, newer, { version: older.version, level }), ON_REFRESH);
  const [reader, writer] = level === "BACKWARD" ? [newer, older] : [older, newer];
  const can = verdict.data?.is_compatible ? "can" : "cannot";
  const text = `${level}: version ${reader.version} ${can} read all that version ${writer.version} writes.`;
  return <Loaded from={verdict}>{(data) => <Reasons verdict={data} text={text} />}</Loaded>;
}

function Compare({ subject, all, params, shown }: TabProps) {
  const others = all.filter((number) => number !== shown.version);
  const against = params.against ?? others.find((number) => number < shown.version) ?? others.at(-1);
  const other = usePoll(async () => (against ? getVersion(subject, against) : shown), ON_REFRESH, [against]);
  if (!against) return <Empty>This subject has only one version.</Empty>;
  function content(data: Version) {
    const [older, newer] = data.version < shown.version ? [data, shown] : [shown, data];
    return (
      <>
        <Direction older={older} newer={newer} level="BACKWARD" />
        <Direction older={older} newer={newer} level="FORWARD" />
        <h3>{`Changes from version ${older.version} to ${newer.version}`}</h3>
        <Difference from={older} to={newer} />
      </>
    );
  }
  const choose = (choice: string) => setParams({ version: shown.version, against: choice });
  const choice = (
    <Select label="Compared with" value={String(against)} options={others.map(String)} onChange={choose} />
  );
  return (
    <Card title={`Version ${shown.version}`} aside={choice}>
      <Loaded from={other}>{content}</Loaded>
    </Card>
  );
}

function parseReference(line: string) {
  const [, name, subject, version] = /^(.+?)=(.+):(\d+)\s*$/.exec(line) ?? [];
  if (!name || !subject) throw new Error(`The reference “${line}” is not of the form NAME=SUBJECT:VERSION.`);
  return { name, subject, version: Number(version) };
}

function Check({ subject, shown }: TabProps) {
  const [form, setForm] = useState(() => ({
    schema: indentIfJson(shown.schema),
    schemaType: shown.schemaType ?? "AVRO",
    references: (shown.references ?? []).map((row) => `${row.name}=${row.subject}:${row.version}`).join("\n"),
  }));
  const [checked, setChecked] = useState<{ form: object; definition: Definition; verdict: Verdict }>();
  const task = useTask();
  const control = (name: keyof typeof form) => ({
    value: form[name],
    onChange: (value: string) => setForm({ ...form, [name]: value }),
  });
  async function check() {
    const definition = { ...form, references: pairLines(form.references).map(parseReference) };
    setChecked({ form, definition, verdict: await checkSchema(subject, definition) });
  }
  return (
    <div class="card editor" onInput={task.forgetError}>
      <Input label="New schema" rows={12} {...control("schema")} />
      <div class="toolbar">
        <Input label="References, one a line" rows={2} placeholder="NAME=SUBJECT:VERSION" {...control("references")} />
        <Select
          label="Type"
          options={Object.keys(SCHEMA_TYPES)}
          text={(type) => SCHEMA_TYPES[type as SchemaType]}
          {...control("schemaType")}
        />
        <button type="button" class="primary" disabled={task.busy} onClick={() => task.start(check)}>
          Check
        </button>
      </div>
      <Failure error={task.error} />
      {checked?.form === form && (
        <>
          <Reasons
            verdict={checked.verdict}
            text={`${checked.verdict.is_compatible ? "Compatible" : "Incompatible"} at this subject's level. Nothing was registered.`}
          />
          <h3>Changes from version {shown.version}</h3>
          <Difference from={shown} to={checked.definition} />
        </>
      )}
    </div>
  );
}

function Details(props: Props) {
  const { subject, all, live, params } = props;
  const [latest] = useState(live[0] ?? all[0] ?? 1); // a new version must not replace what the user is typing
  const version = params.version ?? latest;
  const shown = usePoll(() => getVersion(subject, version), ON_REFRESH, [String(version)]);
  const tab = Object.keys(TABS).find((name) => name === params.tab) ?? "definition";
  const Tab = { compare: Compare, check: Check }[tab] ?? Shown;
  return (
    <>
      <Versions {...props} />
      <Tabs label="Subject" titles={TABS} current={tab} clears={{ against: null }} />
      <Loaded from={shown}>{(data) => <Tab {...props} shown={data} />}</Loaded>
    </>
  );
}

export function SubjectView({ params }: { params: Params }) {
  const subject = params.name ?? "";
  const numbers = usePoll(() => getVersionNumbers(subject), NORMAL, [subject]);
  return (
    <RegistryPage subject={subject}>
      <Loaded from={numbers}>{(data) => <Details subject={subject} params={params} {...data} />}</Loaded>
    </RegistryPage>
  );
}
