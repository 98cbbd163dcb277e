// The map that has the calls and leases of a client.

import assert from "node:assert/strict";
import { test } from "node:test";
import { IdMap } from "../src/id-map.js";

test("an id map has the entries of a Map, while ids share slots and the map grows", () => {
  const map = new IdMap<{ id: number; step: number }>();
  const model = new Map<number, { id: number; step: number }>();
  // Multiples of a power of two share slots, and so do tokens that differ only beyond 32 bits.
  const ids = Array.from({ length: 211 }, (_, index) => (index % 70) * 8 + Math.floor(index / 70) * 2 ** 50);
  for (let step = 0; step < 3_000; step++) {
    const id = ids[(step * 31) % ids.length] as number;
    for (const each of [map, model]) {
      if (step % 1_000 === 700) each.clear();
      else if (step % 3 === 0) each.delete(id);
      else each.set(id, { id, step });
    }
    assert.equal(map.size, model.size);
    assert.deepEqual(map.get(id), model.get(id));
    if (step % 10 > 0) continue;
    const sorted = [...model.values()].sort((one, other) => one.id - other.id);
    assert.deepEqual(map.values(), sorted);
  }
});
