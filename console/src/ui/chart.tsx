// A line chart over time, with numbered marks.
import { useLayoutEffect, useRef } from "preact/hooks";
import uPlot from "uplot";
import "uplot/dist/uPlot.min.css";
import { clock } from "../lib/format";

export interface Mark {
  at: number;
  label: string;
}

interface Props {
  times: number[];
  lines: Record<string, (number | null)[]>;
  format: (value: number | null) => string;
  marks?: Mark[];
}

const HEIGHT = 190;
const DIGIT_WIDTH = 7;
const STEPS = [0.1, 1, 10, 100, 1e3, 1e4, 1e5, 1e6, 1e7].flatMap((step) => [step, 2 * step, 5 * step]);

/** A canvas cannot use the style sheet's variables, so they are looked up at each redraw. */
const color = (name: string) => () => getComputedStyle(document.body).getPropertyValue(`--${name}`);

function drawMarks(plot: uPlot, marks: Mark[]) {
  const { ctx, bbox } = plot;
  const unit = devicePixelRatio;
  ctx.save();
  ctx.font = `600 ${11 * unit}px Inter, system-ui`;
  ctx.textAlign = "center";
  ctx.textBaseline = "middle";
  for (const [index, mark] of marks.entries()) {
    const x = Math.min(plot.valToPos(mark.at, "x", true), bbox.left + bbox.width);
    ctx.fillStyle = color("mark")();
    ctx.fillRect(x - unit / 2, bbox.top, unit, bbox.height);
    ctx.beginPath();
    ctx.arc(x, bbox.top - 9 * unit, 9 * unit, 0, 2 * Math.PI);
    ctx.fill();
    ctx.fillStyle = color("surface")();
    ctx.fillText(String(index + 1), x, bbox.top - 8.5 * unit);
  }
  ctx.restore();
}

function options({ lines, format }: Props, draw: (plot: uPlot) => void): uPlot.Options {
  const axis = { stroke: color("muted"), font: "11px Inter, system-ui", gap: 9, ticks: { show: false } };
  const series = Object.keys(lines).map(
    (label, index): uPlot.Series => ({
      label,
      stroke: color(`line-${index}`),
      fill: index === 0 ? color("area") : undefined,
      width: 1.5,
      points: { show: false, size: 4, filter: (plot, line) => isolated(plot.data[line] ?? []) },
      value: (plot, value, line, hovered) => format(hovered === null ? (plot.data[line]?.at(-1) ?? null) : value),
    }),
  );
  return {
    width: 300,
    height: HEIGHT,
    ms: 1,
    padding: [20, 24, 0, 0],
    cursor: { y: false, drag: { x: false }, sync: { key: "time" } },
    scales: { y: { range: (_plot, _min, max) => [0, (max || 1) * 1.1] } },
    axes: [
      { ...axis, size: 26, space: 90, grid: { show: false }, values: (_plot, ticks) => ticks.map(clock) },
      {
        ...axis,
        size: (_plot, labels) => 12 + DIGIT_WIDTH * Math.max(7, ...(labels ?? []).map((label) => label.length)),
        space: 24,
        incrs: STEPS,
        grid: { stroke: color("border"), width: 1 },
        values: (_plot, ticks) => ticks.map(format),
      },
    ],
    series: [{ label: "Time", value: (plot, at) => clock(at ?? plot.data[0].at(-1)) }, ...series],
    hooks: { draw: [draw] },
  };
}

/** The points that no line would show. */
function isolated(values: ArrayLike<number | null | undefined>): number[] {
  const has = (index: number) => typeof values[index] === "number";
  return Array.from(values, (_, index) => index).filter((index) => has(index) && !has(index - 1) && !has(index + 1));
}

export function Chart(props: Props) {
  const box = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot>(null);
  const latest = useRef(props);
  latest.current = props;

  useLayoutEffect(() => {
    const element = box.current;
    if (!element) return;
    const chart = new uPlot(
      options(latest.current, (self) => drawMarks(self, latest.current.marks ?? [])),
      undefined,
      element,
    );
    const observer = new ResizeObserver(() => chart.setSize({ width: element.clientWidth, height: HEIGHT }));
    observer.observe(element);
    plot.current = chart;
    return () => {
      observer.disconnect();
      chart.destroy();
    };
  }, []);
  useLayoutEffect(() => plot.current?.setData([props.times, ...Object.values(props.lines)]));

  return <div ref={box} class="chart" />;
}
