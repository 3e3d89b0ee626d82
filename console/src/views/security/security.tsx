// Security: a tab each for Kafka's ACLs, users and quotas.
import type { Params } from "../../lib/route";
import { Heading, Tabs } from "../../ui/parts";
import { Acls } from "./acls";
import { Quotas } from "./quotas";
import { Users } from "./users";

const TABS = { acls: "ACLs", users: "Users", quotas: "Quotas" };

export function Security({ params }: { params: Params }) {
  const tab = Object.keys(TABS).find((name) => name === params.tab) ?? "acls";
  const Chosen = { users: Users, quotas: Quotas }[tab] ?? Acls;
  return (
    <>
      <Heading title="Security" about="Who may log in to the Kafka port, what they may do, and how fast." />
      <Tabs label="Security" titles={TABS} current={tab} clears={{ search: null }} />
      <Chosen search={params.search} />
    </>
  );
}
