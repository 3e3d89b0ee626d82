// Kafka's consumer groups and share groups. A lag that is absent is unknown, or the group has committed nothing.
import { get, hasStatus, path, type Query, queryParts, withQuery } from "./client";

export const GROUP_STATES = [
  "Stable",
  "Empty",
  "PreparingRebalance",
  "CompletingRebalance",
  "Assigning",
  "Reconciling",
];

export interface Group {
  group: string;
  type: string;
  state: string;
  assignor: string | null;
  memberCount: number;
  coordinator: string;
  topics: string[];
  relayed: boolean;
  lag?: number;
}

export interface Member {
  member: string;
  instance: string | null;
  client: string | null;
  host: string | null;
  partitions: number;
}

/** Only of a share group, and only if the partitions' owners have answered. */
interface Deliveries {
  inFlight?: number;
  /** Records that have reached the delivery limit. */
  exhausted?: number;
}

export interface GroupPartition extends Deliveries {
  topic: string;
  partition: number;
  offset?: number;
  committedAt?: number;
  logEndOffset?: number;
  lag?: number;
  /** Offsets that were deleted before the group read them. */
  expired?: number;
  member?: string;
  /** These two are only for share groups. */
  memberCount?: number;
  unavailable?: boolean;
}

export interface GroupDetails extends Group, Deliveries {
  members: Member[];
  partitions: GroupPartition[];
}

/** How many groups read a topic, and the largest of their lags there. */
export interface Readers {
  groups: number;
  lag?: number;
}

interface GroupPage<T = Group> {
  total: number;
  offset: number;
  groups: T[];
  topics?: Record<string, Readers>;
}

const SEARCH = "kafka/group-search";

/** True for the answer of a broker without a Kafka listener, and of a guest. */
export const isKafkaOff = (error: unknown) => hasStatus(error, 404) || hasStatus(error, 409);

export const searchGroups = (query: Query) => get<GroupPage>(SEARCH, query);

export const isShare = (group: Group) => group.type === "share";

export const getGroupConfigs = (group: string) =>
  get<{ configs: { name: string; value: string; source: string }[] }>(path`kafka/groups/${group}/configs`);

export async function getGroup(group: string): Promise<GroupDetails | null> {
  const [found] = (await get<GroupPage<GroupDetails>>(SEARCH + path`?group=${group}`)).groups;
  found?.partitions.sort((a, b) => a.topic.localeCompare(b.topic) || a.partition - b.partition);
  return found ?? null;
}

/** A topic that no group reads is left out. */
export async function getReaders(topics: string[]): Promise<Map<string, Readers>> {
  const target = withQuery(SEARCH, { limit: 1 });
  try {
    const pages = await Promise.all(queryParts("topic", topics).map((part) => get<GroupPage>(target + part)));
    return new Map(pages.flatMap((page) => Object.entries(page.topics ?? {})));
  } catch (error) {
    if (isKafkaOff(error)) return new Map();
    throw error;
  }
}
