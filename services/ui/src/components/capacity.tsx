import { type Amounts, MEASURES } from "../model/amounts.ts";
import { Meter } from "./status.tsx";

/** `used` is undefined until it has been measured. */
export function Capacity({
  used,
  requested,
  total,
}: {
  used: Amounts | undefined;
  requested: Amounts;
  total: Amounts;
}) {
  return (
    <div className="capacity">
      {MEASURES.map(({ key, name, format }) => (
        <div key={key}>
          <strong>{name}</strong>
          <span className="muted">{format(total[key])}</span>
          <Meter used={used?.[key]} requested={requested[key]} total={total[key]} />
          <span className="legend">
            {used && <span className="used">{format(used[key])} used</span>}
            <span className="requested">{format(requested[key])} requested</span>
          </span>
        </div>
      ))}
    </div>
  );
}
