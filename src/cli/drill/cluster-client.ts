/** The drill's requests to the nodes (spec.md, "Cluster administration"). */
import type { MemberList, MemberStatus } from '../../cluster/members/member-list.js';
import type { CrashResult } from '../../cluster/program/node/switchover.js';
import { readAddress } from '../../core/types/address.js';
import type { Address } from '../../index.js';
import type { Credentials } from '../../keys/credentials.js';
import { REPORT } from '../../net/agents/queries.js';
import { readReport } from '../../server/monitoring/self-report.js';
import { requestMembers } from '../commands/members-request.js';
import { isThisMachine } from '../commands/own-address.js';
import type { Cluster, CrashResponse } from './drill.js';
import type { MemberReport, Survey } from './survey.js';

/** A node answers a query from its own state. */
const QUERY_TIMEOUT_MS = 10_000;

export class ClusterClient implements Cluster {
  /** Undefined until a local node has been found. */
  #node: Address | undefined;
  readonly #credentials: Credentials | undefined;
  readonly #switchover_timeout_ms: number;

  constructor(
    node: Address | undefined,
    credentials: Credentials | undefined,
    switchover_timeout_ms: number,
  ) {
    this.#node = node;
    this.#credentials = credentials;
    this.#switchover_timeout_ms = switchover_timeout_ms;
  }

  async survey(): Promise<Survey | string> {
    // The error for a missing local node names the argument of `paxosd members` if the request is `list`.
    const found = await requestMembers(this.#node, REPORT, QUERY_TIMEOUT_MS, this.#credentials);
    if (!found.ok) return found.error;
    const { node } = found;
    this.#node = node;
    const response = await requestMembers(node, 'list', QUERY_TIMEOUT_MS, this.#credentials);
    if (!response.ok) return response.error;
    const list = JSON.parse(response.value) as MemberList;
    const voters = list.members.filter(({ role, presence }) => role === 'voter' && presence === 'here');
    const others = voters.filter(({ id }) => id !== list.self);
    const reports = new Map(await Promise.all(others.map((member) => this.#reportOf(member))));
    reports.set(list.self, parseReport(found.value));
    return { node, is_local: await isThisMachine(node.address), list, reports };
  }

  async #reportOf({ id, address }: MemberStatus): Promise<[number, MemberReport | string]> {
    const node = readAddress(address);
    if (node === undefined) return [id, `${address} is not an address`];
    const response = await requestMembers(node, REPORT, QUERY_TIMEOUT_MS, this.#credentials);
    return [id, response.ok ? parseReport(response.value) : response.error];
  }

  async crash(member: number): Promise<CrashResponse> {
    const response = await this.#switchOver(`crash-program ${member}`);
    if (!response.ok) {
      return { type: 'error', text: `cannot fail over to member ${member}: ${response.error}` };
    }
    const result = JSON.parse(response.value) as CrashResult;
    return 'failure' in result
      ? { type: 'failed', text: result.failure }
      : { type: 'serving', outage_ms: result.outage_ms };
  }

  async move(member: number): Promise<string | undefined> {
    const response = await this.#switchOver(`move-program ${member}`);
    return response.ok ? undefined : response.error;
  }

  #switchOver(command: string): ReturnType<typeof requestMembers> {
    return requestMembers(this.#node, command, this.#switchover_timeout_ms, this.#credentials);
  }
}

function parseReport(text: string): MemberReport | string {
  return readReport(text) ?? 'its report is invalid';
}
