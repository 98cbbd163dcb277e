// The two helpers that Medusa's locking provider imports from its framework; neither talks to Redis.
exports.MedusaError = class MedusaError extends Error {
  static Types = { CONFLICT: "conflict" };

  constructor(type, message) {
    super(message);
    this.type = type;
  }
};

exports.promiseAll = async (promises) => {
  await Promise.allSettled(promises);
  return Promise.all(promises);
};
