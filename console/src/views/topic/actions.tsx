// The dialogs of a topic: publishing, and resets with their preview.
import { useState } from "preact/hooks";
import { get, path, send } from "../../api/client";
import { type Group, isShare } from "../../api/groups";
import {
  fullName,
  getKafkaTopic,
  getSchema,
  partitionNumbers,
  partitionOf,
  subscriptionPath,
  type Topic,
  topicPath,
} from "../../api/topics";
import { inputTime, pairLines, parsePairs, plural, sum } from "../../lib/format";
import { PARTITIONERS } from "../../lib/partitioner";
import { ONCE, usePoll } from "../../lib/poll";
import { Action } from "../../ui/action";
import { type Children, Input, Loaded, Notice, Select } from "../../ui/parts";

export function Publish({ topic }: { topic: Topic }) {
  const [value, setValue] = useState("");
  const [key, setKey] = useState("");
  const [headers, setHeaders] = useState("");
  const [chosen, setChosen] = useState("");
  const schema = usePoll(() => getSchema(topic), ONCE).data;
  const kafka = usePoll(() => getKafkaTopic(topic), ONCE);
  const compacted = kafka.data?.configs?.some(({ name, value }) => name === "cleanup.policy" && /compact/.test(value));
  const partitioners = key && topic.partitions > 1 ? PARTITIONERS : [];
  const choices = [...partitioners.map(({ label }) => label), ...partitionNumbers(topic).map(String)];
  const usual = partitioners.find(({ name }) => name === (kafka.data?.createdThroughKafka ? "kafka" : "pulsar"));
  const choice = choices.includes(chosen) ? chosen : (usual?.label ?? "0");
  const unknown = usual !== undefined && choice !== chosen && kafka.data === undefined;
  const byKey = partitioners.find(({ label }) => label === choice);
  const partition = byKey ? byKey.hash(key) % topic.partitions : Number(choice);
  const [java, librdkafka] = partitioners.map(({ hash }) => hash(key) % topic.partitions);
  const disputed = byKey && choice !== chosen && (partition !== java || partition !== librdkafka);
  const target = partitionOf(topic, partition);
  const lines = pairLines(headers);
  const options = [
    ...(key ? ["--key", key] : []),
    ...(byKey ? ["--partitioner", byKey.name] : []),
    ...lines.flatMap((line) => ["--property", line]),
  ];

  async function publish() {
    const properties = parsePairs(lines, "header");
    await send("POST", `${topicPath(target)}/messages`, { value, key: key || undefined, properties });
  }

  return (
    <Action
      title={`Publish to ${topic.name}`}
      verb="Publish"
      disabled={unknown}
      command={["produce", fullName(byKey ? topic : target), "-m", value, ...options]}
      run={publish}
    >
      {schema && (
        <Notice tone="warn">
          This topic has a schema ({schema.type}). The text is sent as it is, so consumers may fail to decode it.
        </Notice>
      )}
      <Input label="Value" rows={5} value={value} onChange={setValue} />
      <Input
        label="Key"
        required={compacted}
        placeholder={compacted ? "Required, because the topic is compacted" : "Optional"}
        value={key}
        onChange={setKey}
      />
      <Input label="Headers" rows={2} placeholder="NAME=VALUE, one per line" value={headers} onChange={setHeaders} />
      {topic.partitions > 1 && <Select label="Partition" value={choice} onChange={setChosen} options={choices} />}
      {unknown && kafka.error && <Notice tone="warn">Choose the partition: {kafka.error.message}</Notice>}
      {byKey && !unknown && <p>This key goes to partition {partition}.</p>}
      {disputed && kafka.data?.usedByKafka && (
        <Notice tone="warn">
          Kafka's Java client chooses {java}, and librdkafka {librdkafka}. Choose as the topic's producers do.
        </Notice>
      )}
    </Action>
  );
}

interface ResetProps extends Children {
  name: string;
  amount: (count: number) => string;
  preview: (time: number) => Promise<{ skipped: number; replayed: number }>;
  command: (time: number) => string[];
  run: (time: number) => Promise<unknown>;
}

function Reset({ name, amount, preview, command, run, children }: ResetProps) {
  const [text, setText] = useState(inputTime(Date.now() - 3_600_000));
  const time = Math.max(Date.parse(text) || 0, 0);
  const effect = usePoll(() => preview(time), ONCE, [time]);
  return (
    <Action
      title={`Reset ${name}`}
      verb="Reset"
      confirm={name}
      disabled={!effect.data}
      command={command(time)}
      run={() => run(time)}
    >
      <p>{children}</p>
      <Input
        label="Continue from (local time)"
        type="datetime-local"
        step={1}
        required
        value={text}
        onChange={setText}
      />
      <Loaded from={effect}>
        {({ skipped, replayed }) => (
          <Notice tone={skipped ? "warn" : "plain"}>
            This skips <strong>{amount(skipped)}</strong> and replays <strong>{amount(replayed)}</strong>.
          </Notice>
        )}
      </Loaded>
    </Action>
  );
}

export function ResetSubscription({ topic, name }: { topic: Topic; name: string }) {
  const base = subscriptionPath(topic, name);
  return (
    <Reset
      name={name}
      amount={(count) => plural(count, "entry", "entries")}
      preview={(time) => get(`${base}/reset-preview/${time}`)}
      command={(time) => [
        "topics",
        "reset-cursor",
        fullName(topic),
        "--subscription",
        name,
        "--time",
        `@${time / 1000}`,
      ]}
      run={(time) => send("POST", `${base}/resetcursor/${time}`)}
    >
      Its consumers reconnect and continue from this time. An entry is one message or one batch.
    </Reset>
  );
}

/** `topic` is the Kafka name. */
export function ResetGroup({ topic, group }: { topic: string; group: Group }) {
  const name = group.group;
  type Plan = { partitions: { offset?: number | null; newOffset: number }[] };
  const reset = (timestamp: number, execute: boolean) =>
    send<Plan>("POST", path`kafka/groups/${name}/reset-offsets`, { topics: [topic], timestamp, execute });

  async function preview(time: number) {
    const shifts = (await reset(time, false)).partitions.map((row) => row.newOffset - (row.offset ?? row.newOffset));
    return {
      skipped: sum(shifts, (shift) => Math.max(shift, 0)),
      replayed: sum(shifts, (shift) => Math.max(-shift, 0)),
    };
  }

  const command = ["groups", "reset-offsets", "--group", name, "--topic", topic, "--execute", "--to-datetime"];
  return (
    <Reset
      name={name}
      amount={(count) => plural(count, "record")}
      preview={preview}
      command={(time) => [...command, new Date(time).toISOString()]}
      run={(time) => reset(time, true)}
    >
      Stop the group's consumers first. Partitions without a committed offset are reset too, but not counted below.
      {isShare(group) &&
        " The counts are from its start offsets. Records that it has finished beyond the new ones return too."}
    </Reset>
  );
}
