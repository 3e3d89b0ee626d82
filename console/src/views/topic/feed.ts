// The messages that the browser holds: one unbroken run per partition, merged by time. The runs go back from the
// newest message, or on from a start.
import { useEffect, useState } from "preact/hooks";
import type { Query } from "../../api/client";
import { getMessages, type Message, type Topic } from "../../api/topics";
import { sum } from "../../lib/format";
import { type SearchPage, searcher } from "./search";

export const PAGE_SIZE = 50;
const PARTITIONS_AT_ONCE = 2;

export interface Feed {
  runs: SearchPage[];
  /** How many messages are shown. */
  size: number;
}

export interface Source {
  topic: Topic;
  partitions: number[];
  filter?: string;
  /** How the messages are shown, if there is a filter. */
  format?: string;
  start?: { offset: string } | { time: string };
}

type Reader = (partition: number, query: Query) => Promise<SearchPage>;

function readerOf({ topic, filter, format = "Auto" }: Source): Reader {
  return filter ? searcher({ topic, filter, format }) : (partition, query) => getMessages(topic, partition, query);
}

/** A run stays within `size` messages. */
function prepend(page: SearchPage, run: SearchPage, size: number): SearchPage {
  const messages = [...page.messages, ...run.messages];
  const next = messages.length > size ? (messages[size - 1]?.id ?? null) : run.next;
  return { ...page, messages: messages.slice(0, size), next };
}

async function extend(read: Reader, partition: number, { start }: Source, run?: SearchPage): Promise<SearchPage> {
  if (!run) return read(partition, { ...start });
  if (!run.next) return run;
  const page = await read(partition, { [start ? "from" : "before"]: run.next });
  return {
    ...page,
    newest: run.newest,
    messages: [...run.messages, ...page.messages],
    entriesRead: run.entriesRead + page.entriesRead,
    undecoded: (run.undecoded ?? 0) + (page.undecoded ?? 0),
  };
}

/** If more than a page has arrived, a run starts again at the newest. Matches are rare, so they stay. */
export async function readFirst(source: Source, feed?: Feed): Promise<Feed> {
  const { partitions, filter, start } = source;
  const read = readerOf(source);
  const size = (!start && feed?.size) || PAGE_SIZE;
  const runs = partitions.map(async (partition, index) => {
    if (start) return read(partition, start);
    const run = feed?.runs[index];
    const page = await read(partition, { after: run?.newest });
    return run && (filter || !page.next) ? prepend(page, run, size) : page;
  });
  return { runs: await Promise.all(runs), size };
}

export async function readMore(source: Source, feed: Feed): Promise<Feed> {
  const read = readerOf(source);
  const runs = source.partitions.map((partition, index) => extend(read, partition, source, feed.runs[index]));
  return { runs: await Promise.all(runs), size: feed.size + PAGE_SIZE };
}

/** Reads a page of each partition in turn, until all have ended or a turn ends with enough matches. */
async function search(source: Source, feed: Feed, stop: AbortSignal, report: (runs: SearchPage[]) => void) {
  const read = readerOf(source);
  const runs = [...feed.runs];
  const isOpen = (index: number) => runs[index]?.next !== null && (runs[index]?.messages.length ?? 0) < feed.size;
  do {
    const open = [...source.partitions.entries()].filter(([index]) => isOpen(index));
    while (open.length > 0) {
      const some = open.splice(0, PARTITIONS_AT_ONCE).map(async ([index, partition]) => {
        runs[index] = await extend(read, partition, source, runs[index]);
      });
      await Promise.all(some);
      if (stop.aborted) return;
      report([...runs]);
    }
  } while (runs.some((run) => run.next) && sum(runs, (run) => run.messages.length) < feed.size);
}

/** A search that starts at once. `source` must not change. The feed lacks the partitions that it has not reached. */
export function useSearch(source: Source) {
  const [feed, setFeed] = useState<Feed>({ runs: [], size: PAGE_SIZE });
  const [state, setState] = useState<{ running?: boolean; error?: Error }>({ running: true });
  useEffect(() => {
    if (!state.running) return;
    const stop = new AbortController();
    const end = (error?: Error) => stop.signal.aborted || setState({ error });
    search(source, feed, stop.signal, (runs) => setFeed({ ...feed, runs })).then(() => end(), end);
    return () => stop.abort();
  }, [state]);
  function resume() {
    if (sum(feed.runs, (run) => run.messages.length) >= feed.size) setFeed({ ...feed, size: feed.size + PAGE_SIZE });
    setState({ running: true });
  }
  return { ...state, feed, resume, stop: () => setState({}) };
}

/** How much of its partition a run has passed, from 0 to 1. Without offsets, only the end is known. */
export function shareRead({ next, offsets, reachedOffset }: SearchPage, forwards: boolean): number {
  if (!next || !offsets || reachedOffset === undefined) return next ? 0 : 1;
  const reached = reachedOffset + Number(next.split(":")[2]); // a page can end inside a batch
  const before = Math.max(reached - offsets.start, 0) / Math.max(offsets.end - offsets.start, 1);
  return forwards ? before : 1 - before;
}

/** The time that a jump goes by: Kafka's timestamp, or Pulsar's publish time. */
export const jumpTime = (message: Message) => (message.offset === undefined ? message.publishedAt : message.timestamp);

/** A single partition keeps the order of its log, whatever the producers' clocks say. */
export function visible({ runs, size }: Feed, forwards: boolean): { messages: Message[]; more: boolean } {
  const all = runs.flatMap((run) => run.messages);
  if (runs.length > 1) all.sort((a, b) => (forwards ? jumpTime(a) - jumpTime(b) : b.publishedAt - a.publishedAt));
  return { messages: all.slice(0, size), more: all.length > size || runs.some((run) => run.next) };
}
