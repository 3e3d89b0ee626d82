// The dialog that creates a topic.
import { useState } from "preact/hooks";
import type { Cluster } from "../../api/brokers";
import { ApiError, send } from "../../api/client";
import { DEFAULT_NAMESPACE, fullName, topicOfKafka, topicPath } from "../../api/topics";
import { pairLines, parsePairs } from "../../lib/format";
import { link } from "../../lib/route";
import { Action } from "../../ui/action";
import { Input, Select } from "../../ui/parts";

interface Props {
  /** Those that the role administers. */
  namespaces: string[];
  preferred?: string;
  cluster?: Cluster | null;
}

/** Gives a new Pulsar topic Kafka's default retention, unless one was set for it or Kafka clients cannot see it. */
async function keepMessages(target: string) {
  try {
    await send("PUT", `${target}/kafka/defaults`);
  } catch (error) {
    if (!(error instanceof ApiError && [404, 409].includes(error.status))) throw error;
  }
}

export function CreateTopic({ namespaces, preferred = DEFAULT_NAMESPACE, cluster }: Props) {
  const [namespace, setNamespace] = useState(namespaces.includes(preferred) ? preferred : (namespaces[0] ?? ""));
  const [name, setName] = useState("");
  const [kind, setKind] = useState("Kafka");
  const [count, setCount] = useState("1");
  const [configs, setConfigs] = useState("");
  const mayBeKafka = namespace === DEFAULT_NAMESPACE && cluster?.kafka !== false;
  const kafka = mayBeKafka && kind === "Kafka";
  const partitions = Number(count);
  const topic = { namespace, name, partitions, ...(kafka && topicOfKafka(name)) };
  const kept = mayBeKafka ? "its messages as long as a Kafka topic" : "only what a subscription needs";
  const lines = pairLines(configs);

  function plan(): [command: string[], request: () => Promise<unknown>] {
    const target = topicPath(topic);
    if (kafka) {
      const options = lines.flatMap((line) => ["--config", line]);
      const create = () => send("PUT", `${target}/kafka`, { partitions, configs: parsePairs(lines, "config") });
      return [["create-kafka-topic", fullName(topic), "-p", count, ...options], create];
    }
    if (partitions === 0) return [["create", fullName(topic)], () => send("PUT", target)];
    return [
      ["create-partitioned-topic", fullName(topic), "-p", count, ...(mayBeKafka ? ["--follow-defaults"] : [])],
      () => send("PUT", `${target}/partitions`, partitions),
    ];
  }

  const [command, request] = plan();
  async function create() {
    await request();
    if (mayBeKafka && !kafka) await keepMessages(topicPath(topic));
    location.hash = link("topic", { namespace, name: topic.name });
  }

  return (
    <Action title="Create a topic" verb="Create" command={["topics", ...command]} run={create}>
      <Input label="Name" required value={name} onChange={setName} />
      <div class="toolbar">
        <Select label="Namespace" value={namespace} options={[...namespaces].sort()} onChange={setNamespace} />
        {mayBeKafka && <Select label="Kind" value={kind} options={["Kafka", "Pulsar"]} onChange={setKind} />}
        <Input
          label={kafka ? "Partitions" : "Partitions (0 for none)"}
          required
          pattern="[0-9]+"
          value={count}
          onChange={setCount}
        />
      </div>
      {kafka && (
        <Input label="Configs" rows={3} placeholder="NAME=VALUE, one per line" value={configs} onChange={setConfigs} />
      )}
      <p class="muted">
        {kafka
          ? "The topic keeps its records for retention.ms, whether or not they are consumed."
          : `The topic follows its namespace's policies. By default, it keeps ${kept}.`}
        {mayBeKafka && " Clients of both protocols can use it."}
      </p>
    </Action>
  );
}
