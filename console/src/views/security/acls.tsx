// Kafka's ACLs, and the dialogs that create and delete them.
import { useState } from "preact/hooks";
import { send } from "../../api/client";
import { type Acl, getListing } from "../../api/security";
import { plural, words } from "../../lib/format";
import { ONCE, usePoll } from "../../lib/poll";
import { Action, Opens } from "../../ui/action";
import { Checkbox, Input, Loaded, Notice, Select, State } from "../../ui/parts";
import { CopyNotice, Listing, type Searched } from "./listing";

const CONFIGS = ["DESCRIBE_CONFIGS", "ALTER_CONFIGS"];
const OPERATIONS: Record<string, string[]> = {
  TOPIC: ["READ", "WRITE", "DESCRIBE", "CREATE", "DELETE", "ALTER", ...CONFIGS, "ALL"],
  GROUP: ["READ", "DESCRIBE", "DELETE", ...CONFIGS, "ALL"],
  TRANSACTIONAL_ID: ["WRITE", "DESCRIBE", "ALL"],
  CLUSTER: ["DESCRIBE", "CREATE", "ALTER", ...CONFIGS, "IDEMPOTENT_WRITE", "CLUSTER_ACTION", "ALL"],
};

function resourceText({ resourceType, patternType, name }: Acl): string {
  const kind = words(resourceType).toLowerCase();
  if (resourceType === "CLUSTER") return "the cluster";
  if (patternType === "PREFIXED") return `${kind}s that start with ${name}`;
  return name === "*" ? `all ${kind}s` : `${kind} ${name}`;
}

function rightText(acl: Acl): string {
  const operations = acl.operation.split(",").map((name) => (name === "ALL" ? "all operations" : words(name)));
  return `${operations.join(", ")} on ${resourceText(acl)}${acl.host === "*" ? "" : ` from ${acl.host}`}`;
}

const userOf = (principal: string) => principal.replace(/^User:/, "");
const whoText = ({ principal }: Acl) => (principal === "User:*" ? "Every user" : principal);

function options({ principal, resourceType, name, patternType, operation, permission, host }: Acl): string[] {
  const resource = `--${resourceType.toLowerCase().replace("_", "-")}`;
  return [
    [`--${permission.toLowerCase()}-principal`, principal],
    resourceType === "CLUSTER" ? resource : [resource, name],
    patternType === "PREFIXED" ? "--prefixed" : [],
    ["--operation", operation.toLowerCase(), "--host", host],
  ].flat();
}

export function CreateAcl({ topic = "" }: { topic?: string }) {
  const [user, setUser] = useState("");
  const [permission, setPermission] = useState("ALLOW");
  const [resourceType, setResourceType] = useState("TOPIC");
  const [patternType, setPatternType] = useState("LITERAL");
  const [name, setName] = useState(topic);
  const [host, setHost] = useState("");
  const [checked, setChecked] = useState<Record<string, boolean>>({});
  const offered = OPERATIONS[resourceType] ?? [];
  const operations = offered.filter((operation) => checked[operation]);
  const named = resourceType !== "CLUSTER";
  const acl: Acl = {
    principal: `User:${userOf(user)}`,
    permission,
    resourceType,
    ...(named ? { name, patternType } : { name: "kafka-cluster", patternType: "LITERAL" }),
    host: host || "*",
    operation: operations.join(),
  };
  const denies = permission === "DENY";
  return (
    <Action
      title="Create an ACL"
      verb="Create"
      confirm={denies ? userOf(user) : undefined}
      disabled={operations.length === 0}
      command={["acls", "create", ...options(acl)]}
      run={() => send("POST", "kafka/acls", { acls: operations.map((operation) => ({ ...acl, operation })) })}
    >
      <div class="toolbar">
        <Input label="User" required placeholder="A name, or * for all" value={user} onChange={setUser} />
        <Input label="From host" placeholder="Any address" value={host} onChange={setHost} />
        <Select
          label="Permission"
          options={["ALLOW", "DENY"]}
          text={words}
          value={permission}
          onChange={setPermission}
        />
      </div>
      <div class="toolbar">
        <Select
          label="Resource"
          options={Object.keys(OPERATIONS)}
          text={words}
          value={resourceType}
          onChange={setResourceType}
        />
        {named && <Input label="Name" required placeholder="A name, or * for all" value={name} onChange={setName} />}
        {named && (
          <Select
            label="Pattern"
            options={["LITERAL", "PREFIXED"]}
            text={words}
            value={patternType}
            onChange={setPatternType}
          />
        )}
      </div>
      <fieldset class="choices">
        <legend>Operations</legend>
        {offered.map((operation) => (
          <Checkbox
            key={operation}
            label={words(operation)}
            checked={Boolean(checked[operation])}
            onChange={(on) => setChecked({ ...checked, [operation]: on })}
          />
        ))}
      </fieldset>
      <p class="muted">A producer needs Write on the topic. A consumer needs Read on the topic and on its group.</p>
      {user && acl.name && acl.operation && (
        <Notice tone={denies ? "warn" : "plain"}>
          {whoText(acl)} {denies ? "loses" : "gets"} {rightText(acl)}
          {denies && ", whatever other ACLs allow"}.
        </Notice>
      )}
    </Action>
  );
}

export function DeleteAcl({ acl }: { acl: Acl }) {
  const own = usePoll(() => getListing("acls", { principal: acl.principal, limit: 1 }), ONCE);
  // Kafka's API can create ACLs for resources that oxbowctl has no option for.
  const nameable = acl.resourceType === "CLUSTER" ? acl.patternType === "LITERAL" : acl.resourceType in OPERATIONS;
  return (
    <Action
      title="Delete an ACL"
      verb="Delete"
      confirm={userOf(acl.principal)}
      command={nameable ? ["acls", "delete", ...options(acl)] : null}
      run={() => send("POST", "kafka/acls/delete", { filters: [acl] })}
    >
      <Notice tone="warn">
        <strong>
          {whoText(acl)} {acl.permission === "DENY" ? "is no longer denied" : "loses"} {rightText(acl)}
        </strong>
        , unless another rule says the same. This applies at once, also to connected clients.
      </Notice>
      <Loaded from={own}>
        {({ total }) => (
          <p>
            {acl.principal} now has {plural(total, "ACL")}.
          </p>
        )}
      </Loaded>
      <CopyNotice {...acl} />
    </Action>
  );
}

export function Acls({ search }: Searched) {
  return (
    <Listing
      kind="acls"
      search={search}
      about="A denial overrides every grant. Superusers need no ACL."
      empty="There are no ACLs yet."
      create={
        <Opens primary dialog={<CreateAcl />}>
          Create ACL
        </Opens>
      }
      columns={[
        ["Principal", (acl) => acl.principal],
        ["Permission", (acl) => <State name={acl.permission} />],
        ["Operation", (acl) => words(acl.operation)],
        ["On", resourceText],
        ["From host", (acl) => (acl.host === "*" ? "Any" : acl.host)],
      ]}
      actions={(acl) => <Opens dialog={<DeleteAcl acl={acl} />}>Delete</Opens>}
    />
  );
}
