import type { Decree } from '../../src/core/types/decree.js';
import type { Effect } from '../../src/core/types/effect.js';
import type { Event } from '../../src/core/types/event.js';
import { entry, type Entry } from '../../src/core/types/ids.js';
import type { Tokens } from './command.js';
import type { CoreNode } from './core-node.js';
import { ScenarioError } from './errors.js';
import { showDecree } from './scenario-text.js';

/** The scenario operations that `Transfers` needs. */
export interface ScenarioPart {
  readonly nodes: readonly CoreNode[];
  readonly chosen: ReadonlyMap<Entry, { readonly decree: Decree }>;
  node(word: string | undefined): CoreNode;
  event(node: CoreNode, event: Event): void;
  step(node: CoreNode, act: () => Effect[]): void;
  print(line: string): void;
}

/** Scenario commands for catch-up streams, compaction and snapshots. */
export class Transfers {
  constructor(private readonly scenario: ScenarioPart) {}

  /**
   * `stream 1 from 2 0`: agent 1 receives entry 0 on a stream from agent 2, regardless of why the stream was
   * opened.
   */
  #streamFrom(node: CoreNode, peer: CoreNode, e: Entry): void {
    const decree = peer.state.learner.chosen.get(e) ?? this.scenario.chosen.get(e)?.decree;
    if (decree === undefined) throw new ScenarioError(`agent ${peer.self} does not have entry ${e}`);
    node.state.catchup.source = peer.self;
    this.scenario.print(`${node.self} receives entry ${e} from ${peer.self}: ${showDecree(decree)}`);
    this.scenario.event(node, { type: 'fetched', peer: peer.self, entry: e, decrees: [decree] });
  }

  /** Takes a snapshot at the agent's commit index and compacts the log up to it. */
  compact(node: CoreNode): void {
    if (!node.save()) throw new ScenarioError(`agent ${node.self} has no new durable entries to snapshot`);
    this.scenario.step(node, () => node.compact(node.snapshots.at(-1)));
    this.scenario.print(`${node.self} has a snapshot; its log starts at entry ${node.state.learner.first}`);
  }

  /** Delivers a snapshot, because the peer has compacted the missing entries. */
  #streamSnapshot(node: CoreNode, peer: CoreNode): void {
    const snapshot = peer.snapshots.at(-1);
    if (snapshot === undefined) throw new ScenarioError(`agent ${peer.self} has no snapshot`);
    this.scenario.print(`${node.self} is offered a snapshot by ${peer.self}`);
    this.scenario.event(node, { type: 'snapshot-offered', peer: peer.self });
    this.scenario.print(`${node.self} installs the snapshot at entry ${snapshot.entry}`);
    this.scenario.step(node, () => node.install(snapshot));
  }

  install(node: CoreNode): void {
    const snapshot = node.snapshots.at(-1);
    if (snapshot === undefined) throw new ScenarioError(`agent ${node.self} has no snapshot`);
    this.scenario.step(node, () => node.install(snapshot));
  }

  /**
   * `snapshot 1 from 2 5`: agent 1 stores agent 2's snapshot of the entries below 5 and truncates its journal
   * to it.
   */
  adopt(words: Tokens): void {
    const node = this.scenario.node(words[0]);
    const peer = this.scenario.node(words[2]);
    const wanted = Number(words[3]);
    const all = [peer, ...this.scenario.nodes].flatMap(({ snapshots }) => snapshots);
    const snapshot = all.find(({ entry: e }) => e === wanted);
    if (snapshot === undefined) throw new ScenarioError(`no agent has a snapshot at entry ${wanted}`);
    this.scenario.step(node, () => node.adopt(snapshot));
    this.scenario.print(`${node.self} has the snapshot at entry ${wanted} on its disk`);
  }

  /**
   * Advances an agent's open stream: `stream 1` delivers all entries, `stream 1 2` two, and `stream 1 ends`
   * closes it.
   */
  stream(words: Tokens): void {
    const node = this.scenario.node(words[0]);
    if (words[1] === 'from') {
      return this.#streamFrom(node, this.scenario.node(words[2]), entry(Number(words[3] ?? 0)));
    }
    const { source } = node.state.catchup;
    if (source === undefined) throw new ScenarioError(`agent ${node.self} has no stream open`);
    const peer = this.scenario.node(String(source));
    if (words[1] === 'ends') {
      return this.scenario.event(node, {
        type: 'fetch-ended',
        peer: source,
        reason: 'the connection was lost',
      });
    }
    if (node.state.learner.committed < peer.state.learner.first) return this.#streamSnapshot(node, peer);
    let left = words[1] === undefined ? Infinity : Number(words[1]);
    for (let e = node.state.learner.committed; e < peer.state.learner.committed && left > 0; left--) {
      const decree = peer.state.learner.chosen.get(e);
      if (decree === undefined) throw new ScenarioError(`agent ${source} does not have entry ${e}`);
      this.scenario.print(`${node.self} receives entry ${e} from ${source}: ${showDecree(decree)}`);
      const fetched = { type: 'fetched', peer: source, entry: e, decrees: [decree] } as const;
      this.scenario.event(node, fetched);
      e = entry(e + 1);
    }
  }
}
