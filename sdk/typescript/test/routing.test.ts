// The slots of names, and the cache of routes.

import assert from "node:assert/strict";
import { test } from "node:test";
import { Routes, slotOf } from "../src/engine/routes.js";

test("a name has the slot that the server gives it", () => {
  const names = ["orders", "orders/", "orders/42", "orders/42/items", "orders/43", "kunci/é", "/a/b"];
  assert.deepEqual(names.map(slotOf), [494, 598, 350, 350, 456, 298, 860]);
});

test("the newest route wins for its slots, and a full cache is emptied", () => {
  const routes = new Routes();
  const found = () => ["orders/42", "orders/43", "orders/"].map((name) => routes.find(name));
  routes.learn("orders/42", 1, { first: 0, last: 511 });
  routes.learn("orders/42", 0, { first: 350, last: 350 });
  for (let count = 1; count < 4_096; count++) routes.learn(`n${count}`, 1);
  assert.deepEqual(found(), [0, 1, undefined]);
  routes.learn("one-more", 1);
  assert.deepEqual(found(), [undefined, undefined, undefined]);
});
