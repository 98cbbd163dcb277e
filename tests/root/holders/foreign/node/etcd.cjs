// Holds a lock with etcd3.

const { Etcd3, EtcdLockFailedError, isRecoverableError } = require("etcd3");
const { fields, hold, lose, password, work } = require("./holding.cjs");

const client = new Etcd3({ hosts: fields.endpoints.split(","), auth: password && { username: "worker", password } });

function underLock() {
  const lock = client.lock(fields.key);
  if (fields.ttl) lock.ttl(fields.ttl / 1000);
  return lock.do(() => {
    lock.lease.on("lost", lose);
    return work();
  });
}

hold(underLock, (error) => error instanceof EtcdLockFailedError || isRecoverableError(error) || error.isBrokenCircuitError);
