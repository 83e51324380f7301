/**
 * gRPC metrics with the names used by go-grpc-prometheus and etcd. To keep calls cheap, they are counted in
 * plain numbers and flushed to the registry on each scrape.
 */
import { grpcCodes, type GrpcObserver } from '../../../lib/platform/grpc.ts'
import type { MetricCounter, MetricLabels, Metrics } from '../../../lib/platform/metrics.ts'
import { type EtcdMethod, etcdMethods } from '../../etcd-protocol/methods.ts'
import type { Clock } from '../../../lib/platform/clock.ts'

interface Counts {
  readonly labels: MetricLabels
  started: number
  received: number
  sent: number
  /** The number of finished calls, by gRPC status code. */
  readonly handled: Map<number, number>
}

const codeNames = new Map<number, string>(
  Object.entries(grpcCodes).map(([name, code]) => [
    code,
    code === grpcCodes.ok
      ? 'OK'
      : code === grpcCodes.cancelled
        ? 'Canceled'
        : `${name[0]?.toUpperCase()}${name.slice(1)}`,
  ]),
)

const types: Readonly<Record<EtcdMethod['streams'], string>> = {
  none: 'unary',
  response: 'server_stream',
  both: 'bidi_stream',
}

const labels = ['grpc_method', 'grpc_service', 'grpc_type']

export function createGrpcMetrics(metrics: Metrics, clock: Clock): GrpcObserver {
  const handlingSeconds = metrics.histogram({
    name: 'grpc_server_handling_seconds',
    help: 'Duration of RPCs on the server.',
    labels,
    buckets: [0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10],
  })
  const counts = new Map<string, Counts>()
  for (const path of etcdMethods.keys())
    counts.set(path, { labels: labelsOf(path), started: 0, received: 0, sent: 0, handled: new Map() })
  const bytes = { sent: 0, received: 0 }
  const report = createFlusher(metrics)
  metrics.collect(() => {
    for (const count of counts.values()) report.method(count)
    report.bytes(bytes)
  })
  return {
    onStart: (path) => {
      const count = counts.get(path)
      if (count) count.started += 1
      return clock.monotonicMs()
    },
    onReceive: (path, sizeBytes) => {
      bytes.received += sizeBytes
      const count = counts.get(path)
      if (count) count.received += 1
    },
    onSend: (path, sizeBytes) => {
      bytes.sent += sizeBytes
      const count = counts.get(path)
      if (count) count.sent += 1
    },
    onEnd: (path, code, startedMs) => {
      const count = counts.get(path)
      if (count) count.handled.set(code, (count.handled.get(code) ?? 0) + 1)
      if (count && startedMs !== undefined)
        handlingSeconds.observe((clock.monotonicMs() - startedMs) / 1000, count.labels)
    },
  }
}

/** Returns a function that flushes the counts to the registry and resets them. */
function createFlusher(metrics: Metrics) {
  const counter = (name: string, help: string, more: readonly string[] = []): MetricCounter =>
    metrics.counter({ name, help, labels: [...labels, ...more] })
  const started = counter('grpc_server_started_total', 'Total number of RPCs started on the server.')
  const handled = counter(
    'grpc_server_handled_total',
    'Total number of RPCs completed on the server, regardless of success or failure.',
    ['grpc_code'],
  )
  const received = counter(
    'grpc_server_msg_received_total',
    'Total number of RPC stream messages received on the server.',
  )
  const sent = counter(
    'grpc_server_msg_sent_total',
    'Total number of gRPC stream messages sent by the server.',
  )
  const sentBytes = metrics.counter({
    name: 'etcd_network_client_grpc_sent_bytes_total',
    help: 'The total number of bytes sent to grpc clients.',
  })
  const receivedBytes = metrics.counter({
    name: 'etcd_network_client_grpc_received_bytes_total',
    help: 'The total number of bytes received from grpc clients.',
  })
  return {
    method: (count: Counts): void => {
      const of = count.labels
      started.add(count.started, of)
      received.add(count.received, of)
      sent.add(count.sent, of)
      for (const [code, times] of count.handled)
        handled.add(times, { ...of, grpc_code: codeNames.get(code) ?? String(code) })
      count.started = 0
      count.received = 0
      count.sent = 0
      count.handled.clear()
    },
    bytes: (bytes: { sent: number; received: number }): void => {
      sentBytes.add(bytes.sent)
      receivedBytes.add(bytes.received)
      bytes.sent = 0
      bytes.received = 0
    },
  }
}

function labelsOf(path: string): MetricLabels {
  const [, grpc_service = '', grpc_method = ''] = path.split('/')
  return { grpc_service, grpc_method, grpc_type: types[etcdMethods.get(path)?.streams ?? 'none'] }
}
