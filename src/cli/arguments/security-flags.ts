import { ROLES } from '../../keys/roles.js';
import type { FlagTable } from './flag.js';

/** The flags for TLS and access control. `checkOptions` refuses those that require a missing `--key`. */
export const SECURITY_FLAGS = {
  tlsCert: {
    value: '<file>',
    help: 'TLS certificate from your own CA, for clients that trust that CA; requires --key',
    sets: 'tls_cert',
  },
  tlsKey: { value: '<file>', help: 'private key for --tls-cert', sets: 'tls_key' },
  tlsName: {
    value: '<name>',
    help: 'additional host name for the certificate that the node generates; requires --key; may be repeated',
    is_repeated: true,
    sets: 'tls_names',
  },
  httpName: {
    value: '<name>',
    help: 'additional host name accepted in HTTP requests, such as that of a load balancer; may be repeated',
    is_repeated: true,
    sets: 'http_names',
  },
  plain: {
    value: '<who>',
    help: 'clients that may connect without TLS: local ones, or all while migrating to a key; requires --key',
    default: 'local',
    choices: ['local', 'all'],
    sets: 'plain',
  },
  anonymous: {
    value: '<role>',
    help: 'role of clients without a token; requires --key',
    default: 'no access',
    choices: ROLES,
    sets: 'anonymous',
  },
  appUser: {
    value: '<user>',
    help: 'user that the application runs as, if its command switches users, or "any" for no check; requires --key',
    sets: 'app_user',
  },
  insecure: {
    help: 'serve other machines without a cluster key; every host that reaches the node can read and write',
    sets: 'insecure',
  },
  allowRemoteMembers: {
    help: 'accept add, remove, replace, move, transfer-leader, move-program, drill, audit, accept-version, rewrite and skip from machines that are not members',
    sets: 'allow_remote_members',
  },
  allowRemoteDone: {
    help: 'accept Done messages ("paxosd done") from other machines',
    sets: 'allow_remote_done',
  },
} as const satisfies FlagTable;
