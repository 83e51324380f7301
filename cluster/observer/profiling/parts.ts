/** Attributes a call stack to a part of Skedia, and to a function. */
import { isDefined } from '../../../lib/platform/narrowing.ts'
import { sourceRoot } from '../../../lib/platform/node/profiling/source-names.ts'
import type { Stack } from '../../../lib/platform/node/profiling/stacks.ts'

type Frame = Stack['frames'][number]

/** The first match applies. System calls and helpers match nothing, so they count for their caller. */
const parts = Object.entries({
  'TLS and HTTP':
    /^(lib\/platform\/(connections\/http2|node\/network)\/|node_modules\/ws\/|node:(_http|_tls|net$|internal\/(http|tls|stream_base)))/,
  codecs:
    /codec\.ts$|protobuf|^(node_modules\/(msgpackr|yaml)\/|lib\/api\/meta\/(json-text|yaml)|apiserver\/(verbs\/encode|storage\/stored-object)|store\/(native|etcd)-protocol)/,
  'metrics and logs': /metrics\.ts$|^node_modules\/pino\//,
  'authentication and authorization': /^apiserver\/auth[nz]\//,
  'flow control': /^apiserver\/pipeline\/fairness\//,
  admission: /^apiserver\/admission\//,
  'patches and managed fields': /^lib\/api\/meta\/(patch\/|managed-fields)/,
  'defaults and validation': /^apiserver\/registry\//,
  watches: /^(apiserver\/(cacher\/|verbs\/watch)|store\/watch\/)/,
  'store client': /^(apiserver\/storage|store\/client)\//,
  WAL: /^raft\/wal\//,
  Raft: /^raft\//,
  LevelDB: /^(store\/(backend|records)|node_modules\/[\w-]*level)\//,
  MVCC: /^store\/(mvcc|txn\/read-range|machine|compaction|lease)\b/,
  'request handling': /^(apiserver|store\/server)\//,
  'API client and informers': /^lib\/client\//,
  controllers: /^controllers\//,
  scheduling: /^scheduler\//,
  kubelet: /^kubelet\//,
  'proxy and DNS': /^addons\//,
})

/**
 * Searches the stack from the innermost frame, and returns the first part of Skedia that a frame belongs to.
 */
export function partOf({ frames }: Stack): string {
  for (const frame of frames.toReversed()) {
    if (frame.functionName === '(garbage collector)') return 'garbage collection'
    const file = fileOf(frame)
    const [part] = parts.find(([, files]) => files.test(file)) ?? []
    if (part) return part
  }
  return 'event loop and the rest'
}

/**
 * The innermost function, as in `apply store/machine/apply.ts:7`. Native code is shown with its caller, as in
 * `fdatasync in #write raft/wal/wal.ts:9`.
 */
export function functionOf({ frames }: Stack): string {
  const leaf = frames.at(-1)
  const caller = leaf?.url ? undefined : frames.findLast(isComponent)
  return [leaf, caller]
    .map((frame) => (frame ? nameOf(frame) : undefined))
    .filter(isDefined)
    .join(' in ')
}

/** All I/O passes through `lib/platform/` and `lib/faults/`, so their frames do not identify a component. */
function isComponent(frame: Frame): boolean {
  return frame.url.endsWith('.ts') && !/^lib\/(platform|faults)\//.test(fileOf(frame))
}

function nameOf(frame: Frame): string {
  return `${frame.functionName || '(anonymous)'}${frame.url && ` ${fileOf(frame)}:${frame.lineNumber + 1}`}`
}

function fileOf({ url }: Frame): string {
  return url.replace(`${sourceRoot}/`, '')
}
