// The Pulsar policies that decide what a topic keeps, and the dialogs that change them.
import type { FunctionComponent } from "preact";
import { useState } from "preact/hooks";
import { send } from "../../api/client";
import { DEFAULT_NAMESPACE, fullName, getPolicies, type Topic, topicPath } from "../../api/topics";
import { bytes, duration } from "../../lib/format";
import { NORMAL, ON_REFRESH, usePoll } from "../../lib/poll";
import { Opens } from "../../ui/action";
import { Amount, BYTES } from "../../ui/amount";
import { Checkbox, type Children, Permitted, Select } from "../../ui/parts";
import { Table } from "../../ui/table";
import { type Loss, LossyAction, tightens } from "./loss";

type Policies = Awaited<ReturnType<typeof getPolicies>>;
type Props = Policies & { topic: Topic };

const MINUTE = 60_000;
const MIB = 2 ** 20;
const POLICIES = {
  retention: { title: "Retention of acknowledged messages", noun: "retention", deletes: true },
  messageTTL: { title: "Message TTL", noun: "message-ttl", deletes: true },
  deduplicationEnabled: { title: "Deduplication", noun: "deduplication", deletes: false },
  compactionThreshold: { title: "Compaction threshold", noun: "compaction-threshold", deletes: false },
};

interface EditProps extends Children {
  topic: Topic;
  policy: keyof Policies;
  /** The new value, as options of the command and as the request's query or body. */
  options: string[];
  query?: string;
  body?: object | number | boolean;
  loss?: Loss;
}

function EditPolicy({ topic, policy, options, query = "", body, loss, children }: EditProps) {
  const [reset, setReset] = useState(false);
  const { title, noun, deletes } = POLICIES[policy];
  const target = `${topicPath(topic)}/${policy}`;
  const resetLoss = deletes
    ? { text: "If the default keeps less than the present value, messages are deleted." }
    : undefined;
  return (
    <LossyAction
      title={title}
      verb="Save"
      topic={topic}
      loss={reset ? resetLoss : loss}
      command={["topicPolicies", `${reset ? "remove" : "set"}-${noun}`, fullName(topic), ...(reset ? [] : options)]}
      run={() => (reset ? send("DELETE", target) : send("POST", target + query, body))}
    >
      {!reset && children}
      <Checkbox label="Use the default" checked={reset} onChange={setReset} />
    </LossyAction>
  );
}

function retentionText(retention: Policies["retention"]): string {
  const { retentionTimeInMinutes: time, retentionSizeInMB: size } = retention ?? {};
  if (!time || !size) return "none";
  return `${time < 0 ? "no limit" : duration(time * MINUTE)} in time, ${size < 0 ? "no limit" : bytes(size * MIB)} in size`;
}

function EditRetention({ topic, retention }: Props) {
  const { retentionTimeInMinutes: oldTime = 0, retentionSizeInMB: oldSize = 0 } = retention ?? {};
  const [time, setTime] = useState(String(oldTime));
  const [size, setSize] = useState(String(oldSize || -1));
  const body = { retentionTimeInMinutes: Number(time), retentionSizeInMB: Number(time) && Number(size) };
  const { retentionTimeInMinutes: minutes, retentionSizeInMB: mib } = body;
  const text = `Messages beyond the new retention (${retentionText(body)}) are deleted, unless a subscription needs them.`;
  // Kafka's retention is not reported until Kafka clients have used every partition.
  const unknown = !oldTime && topic.partitions > 1 && topic.namespace === DEFAULT_NAMESPACE;
  const shorter = time && size && (tightens(unknown ? -1 : oldTime, minutes) || tightens(unknown ? -1 : oldSize, mib));
  return (
    <EditPolicy
      topic={topic}
      policy="retention"
      options={["--time", minutes > 0 ? `${minutes}m` : time, "--size", `${mib}${mib > 0 ? "M" : ""}`]}
      body={body}
      loss={shorter ? { text, ageMs: minutes * MINUTE, sizeBytes: mib * MIB } : undefined}
    >
      <Amount
        label="Time (0 for no retention)"
        units={{ minutes: 1, hours: 60, days: 1440 }}
        unlimited="-1"
        value={time}
        onChange={setTime}
      />
      <Amount
        label="Size of a partition"
        units={{ MiB: 1, GiB: 1024 }}
        unlimited="-1"
        value={size}
        onChange={setSize}
      />
    </EditPolicy>
  );
}

function EditTtl({ topic, messageTTL }: Props) {
  const [seconds, setSeconds] = useState(String(messageTTL ?? 0));
  const ageMs = Number(seconds) * 1000;
  const text = `Subscriptions lose the messages that they have not acknowledged after ${duration(ageMs)}.`;
  return (
    <EditPolicy
      topic={topic}
      policy="messageTTL"
      options={["--ttl", `${seconds}s`]}
      query={`?messageTTL=${seconds}`}
      loss={tightens(messageTTL || -1, Number(seconds) || -1) ? { text, ageMs } : undefined}
    >
      <Amount
        label="New value"
        units={{ seconds: 1, minutes: 60, hours: 3600, days: 86_400 }}
        unlimited="0"
        value={seconds}
        onChange={setSeconds}
      />
    </EditPolicy>
  );
}

function EditDeduplication({ topic, deduplicationEnabled }: Props) {
  const [on, setOn] = useState(Boolean(deduplicationEnabled));
  return (
    <EditPolicy topic={topic} policy="deduplicationEnabled" options={[on ? "--enable" : "--disable"]} body={on}>
      <Select
        label="New value"
        options={["on", "off"]}
        value={on ? "on" : "off"}
        onChange={(text) => setOn(text === "on")}
      />
    </EditPolicy>
  );
}

function EditThreshold({ topic, compactionThreshold }: Props) {
  const [size, setSize] = useState(String(compactionThreshold ?? 0));
  return (
    <EditPolicy topic={topic} policy="compactionThreshold" options={["--threshold", size]} body={Number(size)}>
      <Amount label="New value" units={BYTES} unlimited="0" value={size} onChange={setSize} />
    </EditPolicy>
  );
}

function rowsOf({ retention, messageTTL, deduplicationEnabled, compactionThreshold }: Policies) {
  return [
    { ...POLICIES.retention, Edit: EditRetention, value: retentionText(retention) },
    { ...POLICIES.messageTTL, Edit: EditTtl, value: messageTTL ? duration(messageTTL * 1000) : "none" },
    { ...POLICIES.deduplicationEnabled, Edit: EditDeduplication, value: deduplicationEnabled ? "on" : "off" },
    {
      ...POLICIES.compactionThreshold,
      Edit: EditThreshold,
      value: compactionThreshold ? bytes(compactionThreshold) : "none",
    },
  ];
}

/** A dialog judges a change by the values in force, which may change while it is open. */
function Fresh({ Edit, topic, ...policies }: Props & { Edit: FunctionComponent<Props> }) {
  return <Edit topic={topic} {...(usePoll(() => getPolicies(topic), NORMAL).data ?? policies)} />;
}

export function PulsarPolicies({ topic, mayChange }: { topic: Topic; mayChange: boolean }) {
  const policies = usePoll(() => getPolicies(topic), mayChange ? NORMAL : ON_REFRESH);
  return (
    <Permitted from={policies}>
      {(data) => (
        <Table
          rows={rowsOf(data)}
          id={(row) => row.noun}
          columns={[
            ["Policy", (row) => row.title],
            ["In force", (row) => row.value],
            mayChange && [
              "",
              ({ Edit }) => <Opens dialog={<Fresh Edit={Edit} topic={topic} {...data} />}>Edit</Opens>,
              "actions",
            ],
          ]}
        />
      )}
    </Permitted>
  );
}
