import type { ComponentChildren, JSX } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import type { TimerName } from '../../../src/core/types/event.js';
import type { CoreNode } from '../core-node.js';
import type { Packet } from '../network.js';
import type { Workbench } from './bench.js';
import { restoreFocus } from './focus.js';
import { JsonDialog } from './json-dialog.js';
import type { Point } from './layout.js';

interface MenuProps {
  readonly spot: Point;
  readonly title: string;
  readonly onClose: () => void;
  readonly children: ComponentChildren;
}

/** A popup menu for a diagram element. It takes the focus and restores it on close. */
export function Menu({ spot, title, onClose, children }: MenuProps): JSX.Element {
  const box = useRef<HTMLDivElement>(null);
  useEffect(() => {
    const before = document.activeElement;
    const first = box.current?.querySelector<HTMLElement>('button:not(.close)');
    const wanted = box.current?.querySelector<HTMLElement>('.wanted') ?? first;
    wanted?.focus({ preventScroll: true });
    const closeOutside = ({ target }: Event): void => {
      if (target instanceof Node && box.current?.contains(target) === false) onClose();
    };
    document.addEventListener('pointerdown', closeOutside);
    return () => {
      document.removeEventListener('pointerdown', closeOutside);
      setTimeout(() => restoreFocus(before));
    };
    // Runs once: each selection mounts a new menu.
  }, []);
  const is_low = spot.y > 50;
  return (
    <div
      ref={box}
      class={`menu ${is_low ? 'up' : 'down'} ${spot.x > 60 ? 'left' : spot.x < 40 ? 'right' : ''}`}
      style={{ left: `${spot.x}%`, top: `${spot.y}%` }}
      role="dialog"
      aria-label={title}
      onKeyDown={({ key }) => {
        if (key === 'Escape') onClose();
      }}
    >
      <p>
        <b>{title}</b>
        <button type="button" class="close" aria-label="Close" onClick={onClose}>
          ×
        </button>
      </p>
      {children}
    </div>
  );
}

interface ActionProps {
  readonly bench: Workbench;
  readonly command: string;
  readonly onDone: () => void;
  readonly children: ComponentChildren;
}

/** A button that runs a command. It is highlighted if the lesson is waiting for that command. */
export function Action({ bench, command, onDone, children }: ActionProps): JSX.Element {
  return (
    <button
      type="button"
      class={bench.lab.isWanted(command) ? 'wanted' : ''}
      onClick={() => {
        onDone();
        bench.act(command);
      }}
    >
      {children}
    </button>
  );
}

interface PacketMenuProps {
  readonly bench: Workbench;
  readonly packet: Packet;
  readonly onDone: () => void;
}

export function PacketMenu({ bench, packet, onDone }: PacketMenuProps): JSX.Element {
  const { network } = bench.lab.scenario;
  const words = network.selectorFor(packet);
  const action = { bench, onDone };
  const [is_json_shown, showJson] = useState(false);
  return (
    <>
      <button type="button" aria-haspopup="dialog" onClick={() => showJson(true)}>
        Show the JSON
      </button>
      {is_json_shown && (
        <JsonDialog
          messages={[{ kind: 'arrived', sent: packet }]}
          names={bench.view.names}
          onClose={onDone}
        />
      )}
      <Action {...action} command={`deliver ${words}`}>
        Deliver
      </Action>
      <Action {...action} command={`drop ${words}`}>
        Drop
      </Action>
      <Action {...action} command={`duplicate ${words}`}>
        Duplicate
      </Action>
      <Action {...action} command={`hold ${words} as late${packet.no}`}>
        Delay
      </Action>
      <Action {...action} command={`cut ${packet.from}->${packet.to}`}>
        Cut this link
      </Action>
    </>
  );
}

/** The effect of each timer's expiry. */
const TIMERS: Readonly<Record<TimerName, string>> = {
  leader: 'Leader timeout',
  election: 'Start an election',
  try: 'Election timeout',
  prepare: 'Resend Prepare',
  accept: 'Resend proposals',
  heartbeat: 'Send a heartbeat',
  progress: 'Check leader progress',
  'catch-up': 'Fetch missing entries',
  requests: 'Expire old requests',
  probe: 'Resend the leadership check',
  'hand-over': 'Leadership transfer timeout',
};

interface NodeMenuProps {
  readonly bench: Workbench;
  readonly node: CoreNode;
  readonly onDone: () => void;
}

export function NodeMenu({ bench, node, onDone }: NodeMenuProps): JSX.Element {
  const { self, up, paused, pending, timers } = node;
  const { slow, network } = bench.lab.scenario;
  const action = { bench, onDone };
  const is_cut = network.cuts.has(String(self));
  if (!up) {
    return (
      <Action {...action} command={`restart ${self}`}>
        Restart
      </Action>
    );
  }
  return (
    <>
      <Action {...action} command={`crash ${self}`}>
        Kill
      </Action>
      <Action {...action} command={paused ? `resume ${self}` : `pause ${self}`}>
        {paused ? 'Resume' : 'Pause'}
      </Action>
      <Action {...action} command={`${is_cut ? 'heal' : 'cut'} ${self}`}>
        {is_cut ? 'Reconnect' : 'Disconnect'}
      </Action>
      {pending > 0 && (
        <Action {...action} command={`durable ${self}`}>
          Flush the disk
        </Action>
      )}
      <Action {...action} command={`disk ${self} ${slow.has(self) ? 'fast' : 'slow'}`}>
        {slow.has(self) ? 'Unblock the disk' : 'Stall the disk'}
      </Action>
      {!paused && timers.size > 0 && <p class="heading">Fire a timer:</p>}
      {!paused &&
        [...timers.keys()].map((timer) => (
          <Action key={timer} {...action} command={`timer ${self} ${timer}`}>
            {TIMERS[timer]}
          </Action>
        ))}
    </>
  );
}
