import type { ComponentChildren } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { count } from "../lib/format";
import { type Children, Empty } from "./parts";

export type Column<T> = [title: string, cell: (row: T) => ComponentChildren, style?: "number" | "actions"];

interface Props<T> {
  rows: T[];
  /** Identifies a row, so that the focus stays with it when the order changes. */
  id: (row: T) => string | number;
  /** False stands for one that is left out. */
  columns: (Column<T> | false)[];
  /** Tables below each other line up, as far as their rows allow. The second column is wide. */
  fixed?: boolean;
  empty?: ComponentChildren;
  /** The number of rows shown at first. */
  limit?: number;
}

/** Shows each row as a block of labelled values while the columns do not fit side by side. */
function Fitted({ children }: Children) {
  const box = useRef<HTMLDivElement>(null);
  useLayoutEffect(() => {
    const element = box.current;
    if (!element) return;
    const stack = () => element.scrollWidth > element.clientWidth && element.classList.add("stacked");
    // Only a resize unstacks, so that changing figures cause no flicker.
    const refit = () => {
      element.style.height = `${element.offsetHeight}px`; // so that the trial does not scroll the page
      element.classList.remove("stacked");
      stack();
      element.style.height = "";
    };
    queueMicrotask(stack); // a dialog around the table is open by then
    addEventListener("resize", refit);
    return () => removeEventListener("resize", refit);
  });
  return (
    <div ref={box} class="table">
      {children}
    </div>
  );
}

export function Table<T>({ rows, id, columns: all, empty, fixed, limit = 50 }: Props<T>) {
  const columns = all.filter((column) => column !== false);
  const [shown, setShown] = useState(limit);
  if (rows.length === 0) return <Empty>{empty}</Empty>;
  return (
    <Fitted>
      <table class={fixed ? "fixed" : ""}>
        <thead>
          <tr>
            {columns.map(([title, , style]) => (
              <th key={title} class={style}>
                {title}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {rows.slice(0, shown).map((row) => (
            <tr key={id(row)}>
              {columns.map(([title, cell, style]) => (
                <td key={title} class={style} data-title={title || undefined}>
                  <div>{cell(row)}</div>
                </td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
      {rows.length > shown && (
        <button type="button" onClick={() => setShown(shown + 100)}>
          Show more ({count(rows.length - shown)})
        </button>
      )}
    </Fitted>
  );
}
