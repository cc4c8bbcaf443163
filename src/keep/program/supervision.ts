/** The time between SIGTERM and SIGKILL. It is also the default of gunicorn and of Kubernetes. */
export const DEFAULT_STOP_TIMEOUT_MS = 30_000;

export const DEFAULT_START_TIMEOUT_MS = 120_000;

/** An HTTP request to the program on this machine. */
export interface HttpCheck {
  readonly type: 'http';
  readonly is_tls: boolean;
  /** Undefined for the address at which the program's first port was found. */
  readonly host: string | undefined;
  readonly port: number;
  readonly path: string;
  /** Replaces the Host header. */
  readonly host_header: string | undefined;
}

export interface HealthCheckSettings {
  readonly target: HttpCheck | { readonly type: 'command'; readonly command: string };
  readonly interval_ms: number;
  readonly timeout_ms: number;
  /** The number of consecutive failures after which the program is restarted. */
  readonly failures: number;
}

/** How a node starts, checks and stops the program. */
export interface Supervision {
  readonly stop_timeout_ms: number;
  readonly pre_start?: string | undefined;
  readonly health?: HealthCheckSettings | undefined;
}
