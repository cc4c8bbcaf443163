import { join } from 'node:path';
import { nextConfiguration } from '../../../../src/cluster/members/plan.js';
import { indexOfAddress, type Address } from '../../../../src/core/types/address.js';
import { ATTACHMENTS_FORMAT } from '../../../../src/core/types/configuration.js';
import type { Event } from '../../../../src/core/types/event.js';
import type { JournalRecord } from '../../../../src/core/types/record.js';
import type { Journal } from '../../../../src/journal/journal.js';
import type { AttachmentStore } from '../../../../src/snapshots/attachment-store.js';
import { attachmentsPath, DRAFT_SUFFIX } from '../../../../src/snapshots/attachments.js';
import { mustHold } from '../report/failure.js';
import type { Drafts } from '../world/attachments.js';
import { DiskFile } from '../world/disk-file.js';
import { DIRECTORY } from '../world/disk.js';
import type { UploadPlan } from '../world/plan.js';
import type { Core, Process } from './process.js';

const ATTACHMENTS = attachmentsPath(DIRECTORY);

/** The idle timeout of the real transfer. */
const TIMEOUT_MS = 2_000;

/** Probability that a transfer delivers wrong bytes. */
const GARBLED = 0.02;

const POLL_MS = 100;

/** Connects the real attachment store of one process to the simulation, and checks A1 and A2 on its disk. */
export class ProcessAttachments {
  /** The attachment that the latest record of each entry names. */
  readonly #names = new Map<number, string>();
  /** The open connections on which peers download from this process, oldest first. */
  readonly #downloads = new Set<{ readonly since_ms: number }>();
  #has_begun = false;

  constructor(
    private readonly process: Process,
    private readonly core: Core,
    private readonly journal: Pick<Journal, 'first'>,
    readonly store: AttachmentStore,
    private readonly drafts: Drafts,
  ) {
    drafts.processes.set(process.machine.index, this);
  }

  get is_running(): boolean {
    return this.#has_begun && !this.process.dead;
  }

  get is_leader(): boolean {
    return this.core.state.proposer.term !== undefined;
  }

  /** When the oldest download from this process began, by its own clock. */
  get downloading_since_ms(): number | undefined {
    const [oldest] = this.#downloads;
    return oldest?.since_ms;
  }

  begin(): void {
    this.#has_begun = true;
    void this.store.verify();
    this.#poll();
  }

  /** Raises the format as the leader, and damages attachments. */
  #poll(): void {
    const { calm, schedule } = this.process.world;
    const { state, driver } = this.core;
    const { raise_ms, damage = 0 } = this.drafts.plan;
    if (raise_ms === undefined) return;
    this.process.after(POLL_MS, () => this.#poll());
    if (!calm && this.drafts.random.chance(damage)) this.#damage();
    if (state.learner.configuration?.format === ATTACHMENTS_FORMAT || (!calm && schedule.now_ms < raise_ms)) {
      return;
    }
    const configuration = { ...nextConfiguration(state.learner, () => 'keep'), format: ATTACHMENTS_FORMAT };
    driver.dispatch({ type: 'configure', configuration });
  }

  /** Corrupts or deletes the file of a committed entry, if every other node can replace it. */
  #damage(): void {
    const { machine, world } = this.process;
    const { random, running, damaged } = this.drafts;
    const committed = [...this.#names].filter(([entry]) => entry < this.core.state.learner.committed);
    if (committed.length === 0 || world.plan.nodes < 3 || running.length < world.addresses.length) return;
    const [entry, name] = random.pick(committed);
    const isSafe = (other: ProcessAttachments): boolean =>
      other.#names.get(entry) === name && other.core.state.learner.committed > entry;
    if (damaged.has(name) || !running.every(isSafe)) return;
    damaged.set(name, machine.index);
    world.counters.add('fault: attachment damaged');
    const path = join(ATTACHMENTS, name);
    if (random.chance(0.5)) machine.disk.remove(path);
    else machine.disk.find(path)?.damage(0, Buffer.of(0));
    if (random.chance(0.5)) void this.store.verify();
  }

  writeDraft(name: string, release_ms: number): void {
    const { disk } = this.process.machine;
    const path = join(ATTACHMENTS, name + DRAFT_SUFFIX);
    if (disk.find(path) !== undefined) return;
    const file = new DiskFile();
    file.write(this.drafts.contentsOf(name), 0);
    disk.makeDirectory(ATTACHMENTS);
    disk.put(path, file);
    this.process.after(release_ms, () => void this.store.release(name));
  }

  /** Fetches an attachment from the store of another process. */
  fetch(address: Address, name: string): Promise<Buffer> {
    const { process, drafts } = this;
    const { network, schedule, addresses, counters, calm } = process.world;
    const [here, there] = [process.machine.index, indexOfAddress(addresses, address) ?? -1];
    const upload = drafts.uploadOf(name);
    if (upload !== undefined) return this.#download(drafts.processes.get(there), name, upload);
    const carry = (deliver: () => void): void =>
      void schedule.after(network.delay_ms(), () => {
        if (!network.isCut(here, there) && !network.isCut(there, here)) deliver();
      });
    return new Promise((resolve, reject) => {
      process.after(TIMEOUT_MS, () => reject(new Error('no data')));
      const fail = (error: Error): void => carry(() => process.arrive(() => reject(error)));
      const respond = (bytes: Buffer): void => {
        counters.add('attachments transferred');
        if (!calm && drafts.random.chance(GARBLED)) bytes[0] = 0;
        carry(() => process.arrive(() => resolve(bytes)));
      };
      carry(() => {
        const peer = drafts.processes.get(there);
        if (peer?.is_running === true) {
          peer.process.arrive(
            () => void peer.#read(name).then(respond, (error: unknown) => fail(new Error(String(error)))),
          );
        } else fail(new Error('the connection was refused'));
      });
    });
  }

  /** Fetches the large attachment. The peer sees only that the connection is open, not whether data arrives. */
  async #download(
    peer: ProcessAttachments | undefined,
    name: string,
    { download_ms }: UploadPlan,
  ): Promise<Buffer> {
    if (peer?.is_running !== true) throw new Error('the connection was refused');
    const bytes = await peer.#read(name);
    const connection = { since_ms: peer.process.world.schedule.now_ms / peer.process.machine.timerSpeed };
    peer.#downloads.add(connection);
    await new Promise<void>((resolve) => this.process.after(download_ms ?? TIMEOUT_MS, resolve));
    peer.#downloads.delete(connection);
    if (download_ms === undefined) throw new Error('no data');
    return bytes;
  }

  async #read(name: string): Promise<Buffer> {
    const pieces: Buffer[] = [];
    for await (const piece of this.store.pieces(name)) pieces.push(piece);
    return Buffer.concat(pieces);
  }

  /** Call for each record that is recovered or appended. */
  onRecord(record: JournalRecord): void {
    if (!('decree' in record)) return;
    const name = this.drafts.nameIn(record.decree.value);
    if (name === undefined) this.#names.delete(record.entry);
    else this.#names.set(record.entry, name);
    if (name === undefined || !this.#has_begun) return;
    const is_own = record.verdict === 'accepted' && record.owner === this.core.state.config.self;
    const action = is_own ? 'proposes' : record.verdict === 'accepted' ? 'accepts' : 'learns';
    this.process.world.counters.add(`attachments: a node ${action} one`);
    this.#mustBeDurable(record.entry, name, action);
  }

  /** Call before each step. */
  check(event: Event): void {
    const { learner, clients } = this.core.state;
    for (const [entry, name] of this.#names) {
      if (entry >= this.journal.first) this.#mustBeDurable(entry, name, 'stores');
      else this.#names.delete(entry);
    }
    if (
      event.type !== 'app-response' ||
      event.entry < clients.answers.answered ||
      event.entry >= learner.committed
    ) {
      return;
    }
    const name = this.drafts.nameIn(
      this.process.world.checker.votes.chosen.get(event.entry)?.decree.value ?? '',
    );
    if (name !== undefined) this.#mustBeDurable(event.entry, name, 'applies');
  }

  #mustBeDurable(entry: number, name: string, action: string): void {
    const { disk, index } = this.process.machine;
    mustHold(
      disk.durableFile(join(ATTACHMENTS, name))?.bytes.equals(this.drafts.contentsOf(name)) === true ||
        this.drafts.damaged.get(name) === index,
      '20 attachments',
      () => `node ${index} ${action} entry ${entry}, but its attachment ${name} is not durable there`,
    );
  }
}
