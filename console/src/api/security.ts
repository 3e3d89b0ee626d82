// Kafka's ACLs, SCRAM users and client quotas.
import { get, type Query } from "./client";

/** The mirror that copied a row, and why the row may have no effect. */
export interface Remarks {
  mirror?: string;
  warning?: string;
}

export interface Acl extends Remarks {
  principal: string;
  host: string;
  resourceType: string;
  name: string;
  patternType: string;
  operation: string;
  permission: string;
}

export interface User extends Remarks {
  name: string;
  credentials: { mechanism: string; iterations: number }[];
  acls: number;
  superuser: boolean;
  principal?: string;
}

export interface QuotaEntity {
  user?: string;
  defaultUser?: boolean;
  clientId?: string;
  defaultClientId?: boolean;
}

export interface Quota extends QuotaEntity, Remarks {
  producerByteRate?: number;
  consumerByteRate?: number;
  requestPercentage?: number;
  controllerMutationRate?: number;
}

export interface Rows {
  acls: Acl;
  users: User;
  quotas: Quota;
}

/** The warning says that the feature is off. */
type Listing<K extends keyof Rows> = Record<K, Rows[K][]> & { total: number; mayChange: boolean; warning?: string };

export const getListing = <K extends keyof Rows>(kind: K, query: Query) => get<Listing<K>>(`kafka/${kind}`, query);
