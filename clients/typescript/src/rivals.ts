// Each message goes to one worker. So a second handler of a source, as for another type of event, would swallow messages of the first.

interface Running {
  origin: object;
  source: string;
  schema: string | undefined;
  /** The handler's source text, which all closures of one function share. */
  code: string;
}

const running = new Set<Running>();

/** Runs a worker, unless one with another handler takes the same messages through the same pool. */
export async function withoutRival(own: Running, work: () => Promise<void>): Promise<void> {
  const isRival = ({ origin, source, schema, code }: Running): boolean =>
    origin === own.origin && source === own.source && schema === own.schema && code !== own.code;
  if (running.values().some(isRival)) {
    throw new Error(`source ${own.source} has two handlers, and each message would reach only one: run one that looks at eventType`);
  }
  running.add(own);
  try {
    await work();
  } finally {
    running.delete(own);
  }
}
