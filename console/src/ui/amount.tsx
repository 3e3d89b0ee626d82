// A field for a time, a size or a rate, with a choice of units.
import { useState } from "preact/hooks";
import { type Control, Input, Select } from "./parts";

/** What each unit is worth. The first is worth 1, and the others follow by size. */
export type Units = Record<string, number>;

export const MILLISECONDS: Units = { ms: 1, seconds: 1000, minutes: 60_000, hours: 3_600_000, days: 86_400_000 };
export const BYTES: Units = { bytes: 1, KiB: 2 ** 10, MiB: 2 ** 20, GiB: 2 ** 30 };
const NO_LIMIT = "no limit";

interface Props extends Control {
  units: Units;
  /** The value that stands for no limit, if there is one. */
  unlimited?: string;
  optional?: boolean;
}

function inLargestUnit({ value, units, unlimited }: Props) {
  if (value === unlimited) return { text: "", unit: NO_LIMIT };
  if (!value) return { text: "", unit: Object.keys(units).at(-1) ?? "" };
  const number = Number(value);
  const fits = (worth: number) => worth > 1 && number > 0 && Number.isSafeInteger(number) && number % worth === 0;
  const [unit, worth] =
    Object.entries(units)
      .reverse()
      .find(([, worth]) => fits(worth)) ?? [];
  return unit && worth ? { text: String(number / worth), unit } : { text: value, unit: Object.keys(units)[0] ?? "" };
}

/** The value is in the first unit. It is text, because a 64-bit number does not fit into JavaScript's. */
export function Amount(props: Props) {
  const { label, units, unlimited, optional, onChange } = props;
  const [{ text, unit }, setTyped] = useState(() => inLargestUnit(props));
  function change(text: string, unit: string) {
    setTyped({ text, unit });
    if (unit === NO_LIMIT) onChange(unlimited ?? "");
    else onChange(/^\d+$/.test(text) ? String(BigInt(text) * BigInt(units[unit] ?? 1)) : text);
  }
  return (
    <fieldset class="toolbar" aria-label={label}>
      <Input
        label={label}
        pattern="-?[0-9]+"
        title="A whole number"
        required={!optional}
        disabled={unit === NO_LIMIT}
        value={unit === NO_LIMIT ? "" : text}
        onChange={(typed) => change(typed, unit)}
      />
      <Select
        label="Unit"
        value={unit}
        options={[...Object.keys(units), ...(unlimited ? [NO_LIMIT] : [])]}
        onChange={(chosen) => change(text, chosen)}
      />
    </fieldset>
  );
}
