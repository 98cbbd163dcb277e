// A table that gets a last column in a federation: the cell that each row is from.
import { chosenCell, ownCell } from "../state/cells";
import { Rows, type RowsProps } from "./rows";
import { Foreign } from "./text";

export function FederatedRows({ from, ...rows }: RowsProps & { from: (index: number) => string | undefined }) {
  if (ownCell.value === undefined) return <Rows {...rows} />;
  const cells = (index: number) => [...rows.cells(index), <Foreign text={from(index) ?? chosenCell ?? ""} />];
  return <Rows {...rows} columns={`${rows.columns} federated`} head={[...rows.head, "cell"]} cells={cells} />;
}
