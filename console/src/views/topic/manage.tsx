// The dialogs that add partitions to a topic, and that delete it.
import { useState } from "preact/hooks";
import { send } from "../../api/client";
import { fullName, getTopic, type Topic, topicPath } from "../../api/topics";
import { plural } from "../../lib/format";
import { NORMAL, usePoll } from "../../lib/poll";
import { link } from "../../lib/route";
import { Action } from "../../ui/action";
import { Checkbox, Input, Notice } from "../../ui/parts";
import { LossyAction } from "./loss";

export function AddPartitions({ topic }: { topic: Topic }) {
  const [total, setTotal] = useState(String(topic.partitions + 1));
  const { partitions } = usePoll(() => getTopic(topic.namespace, topic.name), NORMAL).data ?? topic;
  const added = Number(total) - partitions;
  return (
    <Action
      title={`Add partitions to ${topic.name}`}
      verb={added > 0 ? `Add ${plural(added, "partition")}` : "Add"}
      confirm={topic.name}
      disabled={!(added > 0)}
      command={["topics", "alter", fullName(topic), "--partitions", total]}
      run={() => send("POST", `${topicPath(topic)}/partitions`, Number(total))}
    >
      <Input
        label={`Partitions in all (now ${partitions})`}
        required
        pattern="[0-9]{1,9}"
        value={total}
        onChange={setTotal}
      />
      <Notice tone="warn">
        <strong>Partitions cannot be removed again.</strong> Stored messages stay where they are, but keys get other
        partitions. A key's new messages may therefore be read before its old ones.
      </Notice>
    </Action>
  );
}

export function DeleteTopic({ topic }: { topic: Topic }) {
  const [force, setForce] = useState(false);
  const [verb, route] = topic.partitions ? ["delete-partitioned-topic", "/partitions"] : ["delete", ""];
  async function run() {
    await send("DELETE", `${topicPath(topic)}${route}?force=${force}`);
    location.hash = link("topics");
  }
  return (
    <LossyAction
      title={`Delete ${topic.name}`}
      verb="Delete"
      topic={topic}
      loss={{ text: "All its messages are deleted, with its settings, its schema and its consumers' positions." }}
      command={["topics", verb, fullName(topic), ...(force ? ["--force"] : [])]}
      run={run}
    >
      <p>Stop the topic's clients first, or they may create it again.</p>
      <Checkbox label="Force, even if it is in use" checked={force} onChange={setForce} />
    </LossyAction>
  );
}
