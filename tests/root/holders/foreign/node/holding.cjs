// The fields, work and reports of a holder.

const { spawn } = require("node:child_process");
const { once } = require("node:events");
const { existsSync, readFileSync } = require("node:fs");
const { setTimeout: sleep } = require("node:timers/promises");

const fields = process.env;
let hasStarted = false;
let isLost = false;

function report(word, detail = "") {
  console.log(`${word} ${process.hrtime.bigint()} ${detail}`);
}

exports.fields = fields;
exports.password = fields.token_file && readFileSync(fields.token_file, "utf8").trim();

exports.lose = (reason) => {
  report("told", reason);
  isLost = true;
};

exports.work = async () => {
  hasStarted = true;
  report("started");
  const child = fields.child && spawn("sh", ["-c", fields.child], { stdio: ["ignore", "inherit", "inherit"] });
  let isFinished = false;
  while (!isFinished && (!isLost || fields.stubborn)) {
    report("working");
    await sleep(50);
    isFinished = existsSync(fields.finish);
  }
  if (child?.kill("SIGKILL")) await once(child, "exit");
  report("stopped", isFinished ? "finished" : "cancelled");
  if (!isFinished) throw new Error("the lock is lost");
};

// Repeats `underLock` while it fails before its work with an error that `isPassing`.
exports.hold = async (underLock, isPassing) => {
  process.stdin.on("end", () => process.exit()).resume();
  for (;;) {
    report("asking");
    try {
      await underLock();
      return report("ended", "ok");
    } catch (error) {
      if (hasStarted || !(await isPassing(error))) return report("ended", `error ${error}`);
    }
    await sleep(250);
  }
};
