/**
 * Maps the store's error codes to etcd's gRPC codes and texts. The texts must match exactly, because clients
 * compare them. The table is exhaustive, so a new code does not compile until it is added here.
 *
 * Source: etcd `api/v3rpc/rpctypes/error.go`, 3.4 to 3.7.
 */
import { grpcCodes, type GrpcStatus } from '../../lib/platform/grpc.ts'
import type { StoreErrorCode } from '../client/store-client.ts'

type Code = keyof typeof grpcCodes

/** Builds a status with etcd's message prefix. */
export function etcdStatus(code: Code, text: string): GrpcStatus {
  return { code: grpcCodes[code], message: `etcdserver: ${text}` }
}

/** `invalid-argument` has no text of its own. */
export const statuses: Readonly<Record<Exclude<StoreErrorCode, 'invalid-argument'>, GrpcStatus>> = {
  compacted: etcdStatus('outOfRange', 'mvcc: required revision has been compacted'),
  'future-revision': etcdStatus('outOfRange', 'mvcc: required revision is a future revision'),
  'no-leader': etcdStatus('unavailable', 'no leader'),
  'leader-changed': etcdStatus('unavailable', 'leader changed'),
  timeout: etcdStatus('unavailable', 'request timed out'),
  'too-many-requests': etcdStatus('resourceExhausted', 'too many requests'),
  'unknown-outcome': etcdStatus('unavailable', 'request timed out, possibly due to previous leader failure'),
  'no-space': etcdStatus('resourceExhausted', 'mvcc: database space exceeded'),
  'request-too-large': etcdStatus('invalidArgument', 'request is too large'),
  'too-many-operations': etcdStatus('invalidArgument', 'too many operations in txn request'),
  'duplicate-key': etcdStatus('invalidArgument', 'duplicate key given in txn request'),
  'key-not-provided': etcdStatus('invalidArgument', 'key is not provided'),
  'key-not-found': etcdStatus('invalidArgument', 'key not found'),
  'value-provided': etcdStatus('invalidArgument', 'value is provided'),
  'lease-provided': etcdStatus('invalidArgument', 'lease is provided'),
  'invalid-sort-option': etcdStatus('invalidArgument', 'invalid sort option'),
  'lease-not-found': etcdStatus('notFound', 'requested lease not found'),
  'lease-exists': etcdStatus('failedPrecondition', 'lease already exists'),
  'lease-ttl-too-large': etcdStatus('outOfRange', 'too large lease TTL'),
  corrupt: etcdStatus('dataLoss', 'corrupt cluster'),
  closed: etcdStatus('unavailable', 'server stopped'),
  unavailable: etcdStatus('unavailable', 'not capable'),
  'member-exists': etcdStatus('failedPrecondition', 'member ID already exist'),
  'peer-url-exists': etcdStatus('failedPrecondition', 'Peer URLs already exists'),
  'member-not-enough-started': etcdStatus(
    'failedPrecondition',
    're-configuration failed due to not enough started members',
  ),
  'member-bad-urls': etcdStatus('invalidArgument', 'given member URLs are invalid'),
  'member-not-found': etcdStatus('notFound', 'member not found'),
  'member-not-learner': etcdStatus('failedPrecondition', 'can only promote a learner member'),
  'learner-not-ready': etcdStatus(
    'failedPrecondition',
    'can only promote a learner member which is in sync with leader',
  ),
  'too-many-learners': etcdStatus('failedPrecondition', 'too many learner members in cluster'),
  unhealthy: etcdStatus('unavailable', 'unhealthy cluster'),
  'cluster-id-mismatch': etcdStatus('failedPrecondition', 'cluster ID mismatch'),
  'not-supported-for-learner': etcdStatus('failedPrecondition', 'rpc not supported for learner'),
  'not-leader-transferee': etcdStatus('failedPrecondition', 'bad leader transferee'),
  'root-user-not-exist': etcdStatus('failedPrecondition', 'root user does not exist'),
  'root-role-not-exist': etcdStatus('failedPrecondition', 'root user does not have root role'),
  'user-already-exists': etcdStatus('failedPrecondition', 'user name already exists'),
  'user-empty': etcdStatus('invalidArgument', 'user name is empty'),
  'user-not-found': etcdStatus('failedPrecondition', 'user name not found'),
  'role-already-exists': etcdStatus('failedPrecondition', 'role name already exists'),
  'role-not-found': etcdStatus('failedPrecondition', 'role name not found'),
  'role-empty': etcdStatus('invalidArgument', 'role name is empty'),
  'auth-failed': etcdStatus('invalidArgument', 'authentication failed, invalid user ID or password'),
  'permission-not-given': etcdStatus('invalidArgument', 'permission not given'),
  'permission-denied': etcdStatus('permissionDenied', 'permission denied'),
  'role-not-granted': etcdStatus('failedPrecondition', 'role is not granted to the user'),
  'permission-not-granted': etcdStatus('failedPrecondition', 'permission is not granted to the role'),
  'auth-not-enabled': etcdStatus('failedPrecondition', 'authentication is not enabled'),
  'invalid-auth-token': etcdStatus('unauthenticated', 'invalid auth token'),
  'invalid-auth-management': etcdStatus('invalidArgument', 'invalid auth management'),
  'auth-old-revision': etcdStatus('invalidArgument', 'revision of auth store is old'),
}

const codesByText: ReadonlyMap<string, StoreErrorCode> = new Map(
  Object.keys(statuses).map((code) => {
    const known = code as keyof typeof statuses // unsafe: the keys of an object literal are its own
    return [statuses[known].message, known]
  }),
)

/** Returns the error code for an etcd error text, or undefined if the text is unknown. */
export function codeOfText(text: string): StoreErrorCode | undefined {
  return codesByText.get(text)
}
