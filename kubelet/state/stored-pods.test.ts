import t from 'tap'
import { trusted } from '../../lib/api/meta/json.ts'
import { FilesError } from '../../lib/platform/files.ts'
import { isFrozen, signalPods, type StoredPod } from './stored-pods.ts'

const pod = trusted<StoredPod>({ containers: [{ directory: '/c', pid: 7, pidStartTicks: 1 }] })

/** A node whose one container has one process. */
function createNode() {
  const node = { isReadOnly: false, state: 'S' as string | undefined }
  const paths = new Set(['/c'])
  const change = (apply: (path: string) => unknown) => (path: string) => {
    if (node.isReadOnly) throw new FilesError({ code: 'EROFS', path, attempted: 'write' })
    apply(path)
  }
  const host = trusted<Parameters<typeof signalPods>[0]>({
    clock: { monotonicMs: () => 0, setTimer: (_ms: number, run: () => void) => queueMicrotask(run) },
    files: {
      exists: (path: string) => paths.has(path),
      write: change((path) => paths.add(path)),
      remove: change((path) => paths.delete(path)),
      list: () => ['7'],
      readText: () => 'PPid: 6',
      readLink: (path: string) => path,
    },
    processes: {
      find: (pid: number) => (pid === 7 && node.state ? { startTicks: 1, state: node.state } : undefined),
      kill: (_pid: number, signal: string) => {
        node.state = { SIGSTOP: 'T', SIGCONT: 'S' }[signal]
        return true
      },
    },
  })
  return { node, host }
}

for (const [signal, state] of [
  ['SIGCONT', 'S'],
  ['SIGKILL', undefined],
] as const)
  t.test(`${signal} reaches a paused pod whose disk has become read-only`, async (t) => {
    const { node, host } = createNode()
    await signalPods(host, [pod], 'SIGSTOP')
    t.ok(isFrozen(host, '/c', 7))
    node.isReadOnly = true
    await signalPods(host, [pod], signal)
    t.equal(node.state, state)
    t.notOk(isFrozen(host, '/c', 7))
  })

t.test('a pause that cannot be recorded stops no process', async (t) => {
  const { node, host } = createNode()
  node.isReadOnly = true
  await t.rejects(signalPods(host, [pod], 'SIGSTOP'), { code: 'EROFS' })
  t.equal(node.state, 'S')
})

t.test('a container that something else has stopped is not frozen', async (t) => {
  const { node, host } = createNode()
  node.state = 'T'
  t.notOk(isFrozen(host, '/c', 7))
})
