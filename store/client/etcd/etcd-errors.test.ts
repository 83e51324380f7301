import t from 'tap'
import { GrpcError, grpcCodes } from '../../../lib/platform/grpc.ts'
import { statuses } from '../../etcd-protocol/statuses.ts'
import { codeOfRefusal, classifyError } from './etcd-errors.ts'
import { supportsProgress } from './etcd-version.ts'

const reported = (code: number, message: string) => new GrpcError({ code, message, maybeDelivered: true })

void t.test('every etcd error text maps back to its code', (t) => {
  for (const [code, { message }] of Object.entries(statuses)) t.equal(codeOfRefusal(message), code)
  t.equal(codeOfRefusal('etcdserver: request timed out, possibly due to connection lost'), 'timeout')
  t.equal(codeOfRefusal('something else'), undefined)
  t.end()
})

void t.test('an error keeps its code and describes the request', (t) => {
  for (const kind of ['read', 'write'] as const) {
    const { error, mayRetry, isEndpointFailure } = classifyError(
      reported(grpcCodes.outOfRange, 'etcdserver: mvcc: required revision has been compacted'),
      kind,
      'range from "a" at m1',
    )
    t.same([error.code, mayRetry, isEndpointFailure], ['compacted', false, false])
    t.match(error.message, /^range from "a" at m1: /)
  }
  t.end()
})

void t.test('any request that was never sent is retried', (t) => {
  const lost = new GrpcError({ code: grpcCodes.unavailable, message: 'ECONNREFUSED', maybeDelivered: false })
  for (const kind of ['read', 'write'] as const) {
    const { error, mayRetry, isEndpointFailure } = classifyError(lost, kind, 'x')
    t.same([error.code, mayRetry, isEndpointFailure], ['no-leader', true, true])
  }
  t.end()
})

void t.test('a write is retried only if the error shows that nothing was proposed', (t) => {
  const verdictOn = (code: number, text: string) => {
    const { error, mayRetry } = classifyError(reported(code, text), 'write', 'txn')
    return `${error.code} ${mayRetry}`
  }
  const { unavailable, deadlineExceeded, unknown, cancelled, internal } = grpcCodes
  t.equal(verdictOn(unavailable, 'etcdserver: no leader'), 'no-leader true')
  t.equal(verdictOn(unavailable, 'etcdserver: not capable'), 'no-leader true')
  t.equal(verdictOn(unavailable, 'etcdserver: rpc not supported for learner'), 'no-leader true')
  for (const [code, text] of [
    [unavailable, 'etcdserver: request timed out'],
    [unavailable, 'etcdserver: request timed out, possibly due to previous leader failure'],
    [unavailable, 'etcdserver: leader changed'],
    [unavailable, 'etcdserver: server stopped'],
    [unavailable, 'the connection was lost'],
    [deadlineExceeded, 'context deadline exceeded'],
    [unknown, 'raft: proposal dropped'],
    [cancelled, 'context canceled'],
    [internal, 'stream terminated by RST_STREAM'],
  ] as const)
    t.equal(verdictOn(code, text), 'unknown-outcome false', text)
  t.equal(
    verdictOn(grpcCodes.resourceExhausted, 'etcdserver: mvcc: database space exceeded'),
    'no-space false',
  )
  const large = 'grpc: received message larger than max (5000141 vs. 2097152)'
  t.equal(verdictOn(grpcCodes.resourceExhausted, large), 'request-too-large false')
  t.end()
})

void t.test('a read is retried on another member unless it was definitively rejected', (t) => {
  for (const text of ['etcdserver: leader changed', 'etcdserver: request timed out', 'connection lost']) {
    const { mayRetry, isEndpointFailure } = classifyError(
      reported(grpcCodes.unavailable, text),
      'read',
      'range',
    )
    t.same([mayRetry, isEndpointFailure], [true, true], text)
  }
  t.end()
})

void t.test('progress is trusted only from etcd versions in which it cannot overtake events', (t) => {
  for (const version of ['3.4.31', '3.5.13', '3.6.0', '3.7.0-rc.0', 'v3.5.21', '4.0.0'])
    t.equal(supportsProgress(version), true, version)
  for (const version of ['3.4.23', '3.4.30', '3.5.12', '3.3.27', '2.3.8', '', 'not a version'])
    t.equal(supportsProgress(version), false, version)
  t.end()
})
