// The message browser.
import { useMemo, useRef, useState } from "preact/hooks";
import { getSchema, getWholeValue, type Message, partitionNumbers, type Schema, type Topic } from "../../api/topics";
import { bytes, dateTime, plural } from "../../lib/format";
import { bytesOf, FORMATS, fieldText, firstLine, type Rendered, renderValue } from "../../lib/payload";
import { FAST, ON_REFRESH, ONCE, refresh, usePoll, useSettled, useTask } from "../../lib/poll";
import { type Params, setParams } from "../../lib/route";
import { Empty, Failure, Input, Loaded, Notice, Select } from "../../ui/parts";
import { Table } from "../../ui/table";
import { type Feed, readNewer, readOlder, type Source, visible } from "./feed";

/** Each partition costs a request, so larger topics are browsed one partition at a time. */
const MERGED_PARTITIONS_MAX = 16;

type MessageProps = { topic: Topic; message: Message };

async function download({ topic, message }: MessageProps) {
  const content = new Blob([bytesOf(await getWholeValue(topic, message))], { type: "application/octet-stream" });
  const anchor = document.createElement("a");
  anchor.href = URL.createObjectURL(content);
  anchor.download = `message-${message.id.replaceAll(":", "-")}.bin`;
  anchor.click();
  setTimeout(() => URL.revokeObjectURL(anchor.href), 60_000);
}

function MessageDetails({ topic, message, value }: MessageProps & { value: Rendered }) {
  const task = useTask();
  const { headers, headerCount } = message;
  const read = message.value ? atob(message.value.base64).length : 0;
  const facts = [
    `Id ${message.id}`,
    `timestamp ${dateTime(message.timestamp)}`,
    message.key && `key ${fieldText(message.key)}`,
    message.producer && `producer ${fieldText(message.producer)}`,
    message.transactional && "part of a transaction, which may be open or aborted",
    headerCount > headers.length && `${plural(headerCount - headers.length, "header")} not shown`,
  ];
  return (
    <div class="stack">
      {read < (message.value?.size ?? 0) && (
        <Notice tone="plain">
          Showing the first {bytes(read)} of {bytes(message.value?.size)}. Download the value to see all of it.
        </Notice>
      )}
      {value.problem && <Notice tone="warn">{value.problem}</Notice>}
      {value.text && <pre>{value.text}</pre>}
      {headers.length > 0 && (
        <Table
          rows={headers}
          id={(header) => headers.indexOf(header)}
          columns={[
            ["Header", (header) => fieldText(header.name)],
            ["Value", (header) => fieldText(header.value)],
          ]}
        />
      )}
      <div class="heading">
        <span class="muted">{facts.filter(Boolean).join(" · ")}</span>
        {read > 0 && (
          <button type="button" disabled={task.busy} onClick={() => task.start(() => download({ topic, message }))}>
            Download
          </button>
        )}
      </div>
      <Failure error={task.error} />
    </div>
  );
}

function MessageRow({ topic, message, format, schema }: MessageProps & { format: string; schema?: Schema }) {
  const [open, setOpen] = useState(false);
  const value = useMemo(() => renderValue(message.value, format, schema), [message, format, schema]);
  return (
    <details onToggle={(event) => setOpen(event.currentTarget.open)}>
      <summary class="message">
        <span>{dateTime(message.publishedAt)}</span>
        <span class="muted">
          {topic.partitions > 1 && `p${message.partition} · `}
          {message.offset ?? message.id}
        </span>
        <code>{fieldText(message.key)}</code>
        <code>{firstLine(value)}</code>
        <span>
          <span class={value.problem ? "badge warn" : "badge plain"}>{value.kind}</span>
        </span>
        <span class="number muted">{bytes(message.value?.size)}</span>
      </summary>
      {open && <MessageDetails topic={topic} message={message} value={value} />}
    </details>
  );
}

/** Each message is decoded with the schema that wrote it. One that names none gets the latest. */
function Messages({ topic, messages, format }: { topic: Topic; messages: Message[]; format: string }) {
  const versions = [...new Set(messages.map((message) => message.schemaVersion))].sort();
  const schemas = usePoll(() => Promise.all(versions.map((version) => getSchema(topic, version))), ONCE, versions);
  return (
    <div class="table">
      <Failure error={schemas.error} />
      <div class="message titles">
        {["Published", "Position", "Key", "Value", "Format"].map((title) => (
          <span key={title}>{title}</span>
        ))}
        <span class="number">Size</span>
      </div>
      {messages.map((message) => (
        <MessageRow
          key={`${message.partition}:${message.id}`}
          topic={topic}
          message={message}
          format={format}
          schema={schemas.data?.[versions.indexOf(message.schemaVersion)]}
        />
      ))}
    </div>
  );
}

/** All reads go through one poll, so that the live tail and the buttons never overwrite each other's result. */
function useFeed(source: Source, live: boolean) {
  const wantsOlder = useRef(false);
  function read(before?: Feed) {
    const older = wantsOlder.current;
    wantsOlder.current = false;
    return before && older ? readOlder(source, before) : readNewer(source, before);
  }
  const feed = usePoll(read, live ? FAST : ON_REFRESH, [source]);
  function showOlder() {
    wantsOlder.current = true;
    refresh();
  }
  return { feed, showOlder };
}

export function Browser({ topic, params }: { topic: Topic; params: Params }) {
  const numbers = partitionNumbers(topic);
  const choices = [...(numbers.length <= MERGED_PARTITIONS_MAX ? ["All"] : []), ...numbers.map(String)];
  const partition = choices.find((choice) => choice === params.partition) ?? choices[0] ?? "All";
  const format = FORMATS.find((choice) => choice === params.format) ?? "Auto";
  const filter = useSettled(params.filter);
  const live = Boolean(params.live);
  const { feed, showOlder } = useFeed(
    { topic, filter, partitions: partition === "All" ? numbers : [Number(partition)] },
    live,
  );

  function content(data: Feed) {
    const { messages, more } = visible(data);
    const nothing = filter ? "No message matches." : "This topic holds no messages.";
    return (
      <>
        {messages.length ? (
          <Messages topic={topic} messages={messages} format={format} />
        ) : (
          <Empty>{more ? "Nothing was found among the newest messages." : nothing}</Empty>
        )}
        <footer class="heading">
          <span class="muted">Newest first. Browsing consumes nothing.</span>
          {more && (
            <button type="button" onClick={showOlder}>
              {filter ? "Search older" : "Show older"}
            </button>
          )}
        </footer>
      </>
    );
  }

  return (
    <div class="card">
      <div class="toolbar">
        <Input
          label="Filter"
          type="search"
          placeholder="Text in the key, value or headers"
          value={params.filter ?? ""}
          onChange={(text) => setParams({ filter: text })}
        />
        {topic.partitions > 1 && (
          <Select
            label="Partition"
            value={partition}
            options={choices}
            onChange={(choice) => setParams({ partition: choice })}
          />
        )}
        <Select label="Show as" value={format} options={FORMATS} onChange={(choice) => setParams({ format: choice })} />
        <button type="button" onClick={refresh}>
          Refresh
        </button>
        <button
          type="button"
          class={live ? "primary" : ""}
          aria-pressed={live}
          onClick={() => setParams({ live: live ? null : 1 })}
        >
          Live tail
        </button>
      </div>
      <Loaded from={feed}>{content}</Loaded>
    </div>
  );
}
