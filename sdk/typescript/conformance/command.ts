// Parses a command of the harness: a name, and fields with percent-encoded values.

export class Command {
  readonly verb: string;
  readonly #fields: Map<string, string>;

  constructor(line: string) {
    const [verb = "", ...fields] = line.split(" ");
    this.verb = verb;
    this.#fields = new Map(fields.map((field) => field.split("=") as [string, string]));
  }

  get key(): string {
    return this.text("key");
  }

  text(name: string): string {
    return decodeURIComponent(this.#raw(name));
  }

  textIf(name: string): string | undefined {
    return this.#fields.has(name) ? this.text(name) : undefined;
  }

  number(name: string): number {
    return Number(this.#raw(name));
  }

  numberIf(name: string): number | undefined {
    return this.#fields.has(name) ? this.number(name) : undefined;
  }

  flagIf(name: string): boolean | undefined {
    return this.#fields.has(name) ? this.text(name) === "true" : undefined;
  }

  list(name: string): string[] {
    return this.#raw(name).split(",").map(decodeURIComponent);
  }

  #raw(name: string): string {
    const raw = this.#fields.get(name);
    if (raw === undefined) throw new Error(`the command ${this.verb} has no field ${name}`);
    return raw;
  }
}
