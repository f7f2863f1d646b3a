// A proxy in front of a database of the tests. Its connections can fall silent, as those to a server that has vanished do.
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { type AddressInfo, connect, createServer, type NetConnectOpts, type Socket } from "node:net";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { after } from "node:test";

import type { TestDatabase } from "./databases.ts";

/** After one of these statements, a connection falls silent at the named moment. */
export const silentAtNextStatement = "SELECT 'silent at the next statement'";
export const silentAtCommit = "SELECT 'silent at the end'";

const SSL_REQUEST = Buffer.from("0000000804d2162f", "hex");
const READY_FOR_QUERY = Buffer.from("5a00000005", "hex");

interface Link {
  client: Socket;
  server: Socket;
  silentAt?: RegExp;
  isOpening: boolean;
  isArmed?: boolean;
  isSilent: boolean;
  isClosed: boolean;
}

export class SilentProxy {
  readonly #links: Link[] = [];
  #hasFailedOver = false;
  #trap: { at: RegExp; after: RegExp } | undefined;
  #onLogin: (() => void) | undefined;
  #onRequest: (() => void) | undefined;

  /** Lets the worker programs of a test reach its database through a proxy, until the test ends. */
  static async add(database: TestDatabase): Promise<SilentProxy> {
    const { PGPORT, QUEUEBOX_TEST_MYSQL_SOCKET: socket = "" } = process.env;
    const proxy = new SilentProxy();
    const target = database.kind === "mysql" ? { path: socket } : { host: "127.0.0.1", port: Number(PGPORT), noDelay: true };
    const listener = createServer({ allowHalfOpen: true, noDelay: true }, (client) => proxy.#link(client, target));
    const directory = mkdtempSync(join(tmpdir(), "queuebox-"));
    const path = join(directory, basename(socket));
    await once(database.kind === "mysql" ? listener.listen(path) : listener.listen(0, "127.0.0.1"), "listening");
    after(() => {
      listener.close();
      for (const { client } of proxy.#links) client.destroy();
      rmSync(directory, { recursive: true });
    });
    const port = String((listener.address() as AddressInfo).port);
    database.env = database.kind === "mysql" ? { QUEUEBOX_TEST_MYSQL_SOCKET: path } : { PGHOST: "127.0.0.1", PGPORT: port };
    return proxy;
  }

  /** The number of silent connections that their clients have not closed. */
  get silent(): number {
    return this.#links.filter(({ isSilent, isClosed }) => isSilent && !isClosed).length;
  }

  /** The same without those that were logging in. Some drivers let nobody close those. */
  get silentAfterLogin(): number {
    return this.#links.filter(({ isSilent, isClosed, isOpening }) => isSilent && !isClosed && !isOpening).length;
  }

  /** Ends all sessions without telling their clients. New connections work. */
  failOver(): void {
    this.#hasFailedOver = true;
    for (const link of this.#links) {
      link.isSilent = true;
      link.server.destroy();
    }
  }

  /** Fails over when the clients have sent this many requests, in the middle of the last one. */
  failOverAfter(requests: number): Promise<void> {
    let left = requests;
    return new Promise((resolve) => {
      this.#onRequest = (): void => {
        left -= 1;
        if (left === 0) resolve(this.failOver());
      };
    });
  }

  /** Fails over as soon as the next connection begins to log in. */
  failOverAtLogin(): Promise<void> {
    return new Promise((resolve) => {
      this.#onLogin = (): void => {
        this.#onLogin = undefined;
        resolve(this.failOver());
      };
    });
  }

  /** Silences the first connection that sends `at`, together with `after` or later. */
  silenceAt(at: RegExp, after = at): void {
    this.#trap = { at, after };
  }

  #link(client: Socket, target: NetConnectOpts): void {
    const server = connect(target);
    const link: Link = { client, server, isOpening: "port" in target, isSilent: false, isClosed: false };
    this.#links.push(link);
    this.#onLogin?.();
    const close = (): void => {
      link.isClosed = true;
      server.end();
    };
    client.on("error", close).on("end", close).on("close", close);
    client.on("data", (data: Buffer) => {
      this.#onRequest?.();
      // With TLS, the proxy could not read the statements.
      if (data.equals(SSL_REQUEST)) return void client.write("N");
      this.#watch(link, data.toString("latin1"));
      if (!link.isSilent) server.write(data);
    });
    server.on("error", () => {});
    server.on("close", () => link.isSilent || client.end());
    server.on("data", (data: Buffer) => {
      if (data.includes(READY_FOR_QUERY)) link.isOpening = false;
      if (!link.isSilent) client.write(data);
    });
  }

  #watch(link: Link, sent: string): void {
    if (this.#hasFailedOver) return;
    if (link.silentAt?.test(sent)) link.isSilent = true;
    if (this.#trap?.after.test(sent)) link.isArmed = true;
    if (link.isArmed && this.#trap?.at.test(sent)) {
      link.isSilent = true;
      this.#trap = undefined;
    }
    if (sent.includes(silentAtNextStatement)) link.silentAt = /select|rollback|savepoint|show/i;
    if (sent.includes(silentAtCommit)) link.silentAt = /\bcommit\b/i;
  }
}
