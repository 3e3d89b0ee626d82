// Whether a Kafka cluster can move here: the result of `oxbowctl mirrors assess`.
import { type AssessedFinding, type Assessment, assess } from "../api/mirrors";
import { bytes, count, plural, words } from "../lib/format";
import { ONCE, usePoll } from "../lib/poll";
import { Action } from "../ui/action";
import { List, Loaded } from "../ui/parts";

const SUBJECTS_MAX = 10;
const FINDINGS_MAX = 20;
const TONES: Record<string, string> = { POSSIBLE: "good", UNKNOWN: "warn", NOT_POSSIBLE: "bad" };

function first(items: string[], most: number) {
  return items.length > most ? [...items.slice(0, most), `and ${count(items.length - most)} more`] : items;
}

function Findings({ title, findings }: { title?: string; findings: AssessedFinding[] }) {
  if (!findings.length) return null;
  const sentences = findings.map(({ subjects, message }) =>
    subjects.length ? `${first(subjects, SUBJECTS_MAX).join(", ")}: ${message}` : message,
  );
  return (
    <>
      {title && <h3>{title}</h3>}
      <List items={first(sentences, FINDINGS_MAX)} />
    </>
  );
}

function Assessed({ source, steps, differences, unseen }: Assessment) {
  return (
    <section class="stack" aria-label="Assessment">
      {source && (
        <p>
          {source.product}, with the APIs of Kafka {source.apiRelease} or later, {source.roundTripMs} ms away:{" "}
          {plural(source.brokers, "broker")}, {plural(source.topics, "topic")}, {plural(source.partitions, "partition")}
          , {source.bytes < 0 ? "an unknown size" : bytes(source.bytes)} and {plural(source.groups, "group")}.
        </p>
      )}
      {steps.map(({ step, verdict, obstacles, unknowns }) => (
        <div key={step}>
          <strong>{words(step)}</strong> <span class={`badge ${TONES[verdict]}`}>{words(verdict)}</span>
          <Findings findings={[...obstacles, ...unknowns]} />
        </div>
      ))}
      <Findings title="Different here" findings={differences} />
      <Findings title="Not visible to the mirror's user" findings={unseen} />
    </section>
  );
}

export function Assess({ mirror }: { mirror: string }) {
  const result = usePoll(() => assess(mirror), ONCE);
  return (
    <Action title={`Can the source of ${mirror} move?`} command={["mirrors", "assess", mirror]}>
      <Loaded from={result}>{(found) => <Assessed {...found} />}</Loaded>
    </Action>
  );
}
