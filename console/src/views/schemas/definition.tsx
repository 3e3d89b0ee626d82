// A schema's text and references, and the difference between two schemas.
import { diffLines } from "diff";
import { useMemo } from "preact/hooks";
import type { Definition, VersionName } from "../../api/registry";
import { plural } from "../../lib/format";
import { indentIfJson } from "../../lib/payload";
import { link } from "../../lib/route";
import { Empty } from "../../ui/parts";
import { Table } from "../../ui/table";

const CONTEXT_LINES = 8;
const DIFF_TIMEOUT_MS = 2000;

/** The prefix ":.eu:" of the subject ":.eu:orders". The default context has none. */
export const contextOf = (subject: string) => /^:\.[^:]*:/.exec(subject)?.[0] ?? "";

export function VersionLink({ subject, version }: VersionName) {
  return <a href={link("schema", { name: subject, version })}>{`${subject}, version ${version}`}</a>;
}

export function DefinitionText({ schema, references = [], context }: Definition & { context: string }) {
  const qualified = (subject: string) => (contextOf(subject) ? subject : context + subject);
  return (
    <>
      {references.length > 0 && (
        <Table
          rows={references}
          id={(row) => references.indexOf(row)}
          columns={[
            ["Reference", (row) => row.name],
            ["Defined in", (row) => <VersionLink subject={qualified(row.subject)} version={row.version} />],
          ]}
        />
      )}
      <pre class="tall">{useMemo(() => indentIfJson(schema), [schema])}</pre>
    </>
  );
}

/** Two versions may differ only in their references, so those are compared too. */
function comparedText({ schema, references = [] }: Definition): string {
  const lines = references.map(({ name, subject, version }) => `// ${name} is ${subject}, version ${version}\n`);
  return `${lines.join("")}${indentIfJson(schema).trimEnd()}\n`;
}

function folded(lines: string[]): string[] {
  const hidden = lines.length - 2 * CONTEXT_LINES;
  if (hidden < 2) return lines;
  return [...lines.slice(0, CONTEXT_LINES), `… ${plural(hidden, "unchanged line")}`, ...lines.slice(-CONTEXT_LINES)];
}

export function Difference({ from, to }: { from: Definition; to: Definition }) {
  const options = { timeout: DIFF_TIMEOUT_MS, stripTrailingCr: true };
  const changes = useMemo(() => diffLines(comparedText(from), comparedText(to), options), [from, to]);
  if (!changes) return <Empty>These schemas differ in too many lines to be compared here.</Empty>;
  if (!changes.some((change) => change.added || change.removed)) return <Empty>The definitions are the same.</Empty>;
  return (
    <pre class="tall difference">
      {changes.map(({ value, added, removed }) => {
        const lines = value.slice(0, -1).split("\n");
        const marked = (sign: string, shown = lines) => shown.map((line) => `${sign} ${line}\n`).join("");
        if (added) return <ins class="good">{marked("+")}</ins>;
        return removed ? <del class="bad">{marked("-")}</del> : marked(" ", folded(lines));
      })}
    </pre>
  );
}
