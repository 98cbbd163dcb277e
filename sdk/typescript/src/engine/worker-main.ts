// The entry point of the worker thread: it passes the messages of each client to that client's engine.

import { type MessagePort, parentPort, workerData } from "node:worker_threads";
import { bootClock } from "../clock.js";
import { steadyNow } from "../timers.js";
import type { Batch, FromWorker, ToWorker, WorkerData } from "./messages.js";
import { Outbox } from "./outbox.js";
import { ServedEngine } from "./served-engine.js";

/** A warning is for the process, so it has a number that no client has. */
const NO_CLIENT = 0;

const port = parentPort as MessagePort;
const outbox = new Outbox<FromWorker>(port);
const engines = new Map<number, ServedEngine>();

// The main thread compares the deadlines of this thread with its clock.
bootClock.lead = (workerData as WorkerData).clockLead;

// The program listens for warnings on the main thread. They have to arrive before the reply after which it may exit.
process.emitWarning = (warning) => outbox.post(NO_CLIENT, ["warning", String(warning)]);

port.on("message", ([sentAt, messages]: Batch<ToWorker>) => {
  if (steadyNow() < sentAt) throw new Error("its clock differs from that of the main thread");
  for (const [client, message] of messages) {
    if (message[0] === "open") engines.set(client, new ServedEngine(message[1], (reply) => outbox.post(client, reply)));
    else engines.get(client)?.heard(message);
    if (message[0] === "stop") engines.delete(client);
  }
});
