// SCRAM users, and the dialogs that create them, change their passwords and delete them.
import { useState } from "preact/hooks";
import { path, send } from "../../api/client";
import type { User } from "../../api/security";
import { count, plural } from "../../lib/format";
import { link } from "../../lib/route";
import { Action, Opens } from "../../ui/action";
import { Input, Notice, State } from "../../ui/parts";
import { Listing, type Searched } from "./listing";

const mechanisms = (user: User) => user.credentials.map(({ mechanism }) => mechanism).join(", ");

/** A name that starts with a dash must not be read as an option. */
const command = (verb: string, name: string) => ["users", verb, ...(name.startsWith("-") ? ["--"] : []), name];

function Password({ value, onChange }: { value: string; onChange: (value: string) => void }) {
  const [shown, setShown] = useState(false);
  function generate() {
    const random = crypto.getRandomValues(new Uint8Array(16));
    onChange(Array.from(random, (byte) => byte.toString(16).padStart(2, "0")).join(""));
    setShown(true);
  }
  return (
    <>
      <div class="toolbar">
        <Input
          label="Password"
          type={shown ? undefined : "password"}
          autocomplete="new-password"
          required
          value={value}
          onChange={onChange}
        />
        <button type="button" onClick={() => setShown(!shown)}>
          {shown ? "Hide" : "Show"}
        </button>
        <button type="button" onClick={generate}>
          Generate
        </button>
      </div>
      <p class="muted">Copy the password now, because it cannot be shown later. The command asks for it.</p>
    </>
  );
}

function CreateUser() {
  const [name, setName] = useState("");
  const [password, setPassword] = useState("");
  return (
    <Action
      title="Create a user"
      verb="Create"
      command={command("create", name)}
      run={() => send("PUT", path`kafka/users/${name}`, { password })}
    >
      <Input label="Name" required value={name} onChange={setName} />
      <Password value={password} onChange={setPassword} />
    </Action>
  );
}

function ChangePassword({ name }: User) {
  const [password, setPassword] = useState("");
  return (
    <Action
      title={`Change the password of ${name}`}
      verb="Change"
      confirm={name}
      command={command("update", name)}
      run={() => send("POST", path`kafka/users/${name}`, { password })}
    >
      <Password value={password} onChange={setPassword} />
      <Notice tone="warn">
        <strong>The old password stops working.</strong> Clients need the new one for their next login.
      </Notice>
    </Action>
  );
}

function DeleteUser(user: User) {
  const { name, acls } = user;
  return (
    <Action
      title={`Delete ${name}`}
      verb="Delete"
      confirm={name}
      command={command("delete", name)}
      run={() => send("DELETE", path`kafka/users/${name}`)}
    >
      <Notice tone="warn">
        <strong>
          This {user.superuser ? "superuser" : "user"} can no longer log in with {mechanisms(user)}.
        </strong>{" "}
        Open connections stay.{" "}
        {acls > 0 && `The name keeps its ${plural(acls, "ACL")}, which a new user of that name would get.`}
      </Notice>
    </Action>
  );
}

export function Users({ search }: Searched) {
  return (
    <Listing
      kind="users"
      search={search}
      about="These users log in with SCRAM. Tokens and certificates need no entry here."
      empty="There are no users yet."
      create={
        <Opens primary dialog={<CreateUser />}>
          Create user
        </Opens>
      }
      columns={[
        [
          "User",
          (user) => (
            <>
              {user.name} {user.superuser && <State name="superuser" />}
              {user.principal && <span class="muted"> also {user.principal}</span>}
            </>
          ),
        ],
        ["Mechanisms", mechanisms],
        [
          "ACLs",
          (user) => <a href={link("security", { search: `User:${user.name}` })}>{count(user.acls)}</a>,
          "number",
        ],
      ]}
      actions={(user) => (
        <>
          <Opens dialog={<ChangePassword {...user} />}>Change password</Opens>{" "}
          <Opens dialog={<DeleteUser {...user} />}>Delete</Opens>
        </>
      )}
    />
  );
}
