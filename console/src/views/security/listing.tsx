// What the lists of ACLs, users and quotas share: the search, the warnings and the buttons.
import type { ComponentChildren } from "preact";
import { isKafkaOff } from "../../api/groups";
import { getListing, type Remarks, type Rows } from "../../api/security";
import { count } from "../../lib/format";
import { SLOW, usePoll, useSettled } from "../../lib/poll";
import { setParams } from "../../lib/route";
import { Empty, Input, Notice, Permitted } from "../../ui/parts";
import { type Column, Table } from "../../ui/table";

const ROWS_MAX = 500;

export type Searched = { search?: string };

interface Props<K extends keyof Rows> extends Searched {
  kind: K;
  about: string;
  empty: string;
  columns: Column<Rows[K]>[];
  /** The buttons for the list and for a row, if the role may use them. */
  create: ComponentChildren;
  actions: (row: Rows[K]) => ComponentChildren;
}

function RowRemarks({ mirror, warning }: Remarks) {
  return (
    <>
      {mirror && <p class="muted">Copied by mirror {mirror}</p>}
      {warning && <Notice tone="warn">{warning}</Notice>}
    </>
  );
}

export function CopyNotice({ mirror }: Remarks) {
  return mirror ? <p>Mirror {mirror} may copy it again, unless you also delete it at the source.</p> : null;
}

export function Listing<K extends keyof Rows>({ kind, search, about, empty, columns, create, actions }: Props<K>) {
  const query = { search: useSettled(search), limit: ROWS_MAX };
  const listing = usePoll(() => getListing(kind, query), SLOW, [query]);
  if (isKafkaOff(listing.error)) return <Empty>{listing.error?.message}</Empty>;
  return (
    <div class="card">
      {listing.data?.warning && <Notice tone="warn">Warning: {listing.data.warning}</Notice>}
      <div class="toolbar">
        <Input
          label="Search"
          type="search"
          placeholder="Part of a name"
          value={search ?? ""}
          onChange={(text) => setParams({ search: text })}
        />
        {listing.data?.mayChange && create}
      </div>
      <Permitted from={listing}>
        {(data) => (
          <>
            <Table<Rows[K]>
              rows={data[kind]}
              id={(row) => JSON.stringify(row)}
              empty={query.search ? "Nothing matches." : empty}
              columns={[
                ...columns,
                data[kind].some((row) => row.mirror || row.warning) && ["Remarks", RowRemarks],
                data.mayChange && ["", actions, "actions"],
              ]}
            />
            <footer class="heading muted">
              <span>{about}</span>
              {data.total > ROWS_MAX && `The first ${ROWS_MAX} of ${count(data.total)}. Search to find the others.`}
            </footer>
          </>
        )}
      </Permitted>
    </div>
  );
}
