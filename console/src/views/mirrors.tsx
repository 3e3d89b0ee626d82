// Mirrors: how far each partition has been copied, and the failover.
import type { Cluster } from "../api/brokers";
import { path, send } from "../api/client";
import { type Finding, getMirrors, getReadiness, type Mirror, type MirroredTopic } from "../api/mirrors";
import { count, duration, plural, words } from "../lib/format";
import { FAST, NORMAL, usePoll } from "../lib/poll";
import { Action, Command, Opens } from "../ui/action";
import { Card, Empty, Heading, List, Loaded, Notice, State } from "../ui/parts";
import { Table } from "../ui/table";

/** One topic of a mirror, or all of them. */
type Selection = { mirror: string; topic?: string };

/** How long the broker watches the source for producers before it answers that a mirror is ready. */
const WATCH_MS = 3000;

const EFFECTS = {
  pause: "Copying stops until you resume it. The topic stays read-only here.",
  resume: "Copying continues where it stopped.",
  recover: "The failed partitions try again.",
};

function change(verb: string, { mirror, topic }: Selection) {
  return {
    command: ["mirrors", verb, mirror, ...(topic ? ["--topics", topic] : ["--all-topics"])],
    run: () => send("POST", path`mirrors/${mirror}/${verb}`, topic ? { topics: [topic] } : { allTopics: true }),
  };
}

function Findings({ items }: { items: Finding[] }) {
  const lines = items.slice(0, 10).map(({ topic, message }) => (topic ? `${topic}: ${message}` : message));
  return <List items={items.length > lines.length ? [...lines, `and ${items.length - lines.length} more`] : lines} />;
}

function Readiness({ mirror, topic }: Selection) {
  const readiness = usePoll(() => getReadiness(mirror, topic), NORMAL, [], WATCH_MS);
  return (
    <Loaded from={readiness}>
      {({ ready, problems, warnings }) => (
        <Notice tone={ready ? "good" : "warn"}>
          {ready ? "Ready to fail over: the copy has caught up." : "Not ready: a failover now may lose data."}
          <Findings items={[...problems, ...warnings]} />
        </Notice>
      )}
    </Loaded>
  );
}

function FailOver(selection: Selection) {
  const { mirror, topic } = selection;
  return (
    <Action
      title={`Fail over ${topic ?? `all topics of ${mirror}`}`}
      verb="Fail over"
      confirm={topic ?? mirror}
      {...change("remove", selection)}
    >
      <p>
        Copying ends, and clients may then write here. Stop the producers at the source first: later records stay
        behind.
      </p>
      <Readiness {...selection} />
    </Action>
  );
}

function Steer({ verb, ...selection }: Selection & { verb: keyof typeof EFFECTS }) {
  const dialog = (
    <Action title={`${words(verb)} ${selection.topic}`} verb={words(verb)} {...change(verb, selection)}>
      <p>{EFFECTS[verb]}</p>
    </Action>
  );
  return <Opens dialog={dialog}>{words(verb)}</Opens>;
}

const stateName = (state: string) => (state === "STOPPED" ? "failed over" : state);

function lagText({ lag, state }: MirroredTopic): string {
  return lag < 0
    ? "The lag is not known."
    : `${plural(lag, "record")} ${state === "STOPPED" ? "left behind" : "behind"}`;
}

function MirroredTopicView({ mirror, topic }: { mirror: string; topic: MirroredTopic }) {
  const selection = { mirror, topic: topic.name };
  return (
    <section class="part" aria-label={topic.name}>
      <header class="heading">
        <div class="row">
          <h3>{topic.name}</h3>
          <State name={topic.paused ? "paused" : stateName(topic.state)} />
          <span class="muted">{topic.error ?? lagText(topic)}</span>
        </div>
        {topic.state !== "STOPPED" && (
          <div class="row">
            {topic.state === "FAILED" && <Steer verb="recover" {...selection} />}
            <Steer verb={topic.paused ? "resume" : "pause"} {...selection} />
            <Opens dialog={<FailOver {...selection} />}>Fail over</Opens>
          </div>
        )}
      </header>
      {topic.state === "STOPPED" && topic.lag > 0 && (
        <Notice tone="bad">
          The source has {plural(topic.lag, "record")} that this cluster lacks. If the number grows, a producer still
          writes there.
        </Notice>
      )}
      <Table
        rows={topic.partitions}
        id={(row) => row.partition}
        limit={8}
        columns={[
          ["Partition", (row) => row.partition],
          [
            "State",
            (row) => (
              <>
                {topic.paused && row.state === "MIRRORING" ? "Paused" : words(stateName(row.state))}{" "}
                <span class="muted">{row.error}</span>
              </>
            ),
          ],
          ["Source offset", (row) => count(row.sourceOffset), "number"],
          ["Copied to", (row) => count(row.destinationOffset), "number"],
          ["Lag", (row) => count(row.lag), "number"],
          ["Lag in time", (row) => duration(row.lagMs), "number"],
        ]}
      />
    </section>
  );
}

function MirrorCard({ mirror }: { mirror: Mirror }) {
  const copying = mirror.topicCount > 0;
  const failOver = (
    <Opens primary dialog={<FailOver mirror={mirror.name} />}>
      Fail over all
    </Opens>
  );
  return (
    <Card
      title={mirror.name}
      aside={
        <>
          from {mirror.bootstrapServers} {copying && failOver}
        </>
      }
    >
      {copying && mirror.error && <Notice tone="bad">{mirror.error}</Notice>}
      {mirror.warning && <Notice tone="warn">Warning: {mirror.warning}.</Notice>}
      {copying && <Readiness mirror={mirror.name} />}
      {mirror.topics.map((topic) => (
        <MirroredTopicView key={topic.name} mirror={mirror.name} topic={topic} />
      ))}
      {mirror.topics.length === 0 && (
        <>
          <p>It has no topics yet. Add some:</p>
          <Command words={["mirrors", "add", mirror.name, "--topics", "orders"]} />
        </>
      )}
    </Card>
  );
}

function NoMirrors({ kafka }: { kafka: boolean }) {
  if (!kafka)
    return (
      <Empty>
        Mirrors need the Kafka port, which is off. See <code>kafkaServicePort</code>.
      </Empty>
    );
  return (
    <Card title="No mirrors yet">
      <p>Name the source cluster, then choose the topics to copy:</p>
      <Command words={["mirrors", "create", "old", "--bootstrap-servers", "HOST:9092"]} />
      <Command words={["mirrors", "add", "old", "--topics", "orders"]} />
    </Card>
  );
}

export function Mirrors({ cluster }: { cluster: Cluster }) {
  const mirrors = usePoll(() => getMirrors(cluster), FAST);
  return (
    <>
      <Heading
        title="Mirrors"
        about="Copy topics from a Kafka cluster with their offsets, then fail over to this one."
      />
      <Loaded from={mirrors}>
        {(list) =>
          list.length ? (
            list.map((mirror) => <MirrorCard key={mirror.name} mirror={mirror} />)
          ) : (
            <NoMirrors kafka={cluster.kafka} />
          )
        }
      </Loaded>
    </>
  );
}
