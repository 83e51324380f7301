/** Tests the kubelet with a real containerd. */
import t from 'tap'
import { isPodReady } from '../../../lib/api/core/pod-conditions.ts'
import { encodeSparseMessage } from '../../../lib/platform/encoding/protobuf/sparse.ts'
import { createCriNodeHost } from '../../index.ts'
import { listenRpc } from '../../rpc/socket-rpc.ts'
import { runtimeHandlerOf } from '../../pods/runtime-handler.ts'
import { Containerd } from '../../testing/containerd.ts'
import { podWithSpec } from '../../testing/pod-fixtures.ts'
import { RealNode } from '../../testing/real-node.ts'
import { testCleanUp, testRuntime } from '../runtime.conformance.ts'
import { cri } from './messages.ts'

const open = () => createCriNodeHost(node.platform, { ...node.machine, endpoint: containerd.socket })
const node: RealNode = new RealNode(open)
const containerd: Containerd = new Containerd(node)

t.before(async () => {
  await containerd.start()
  await node.start()
})

t.teardown(async () => {
  await node.stop()
  await containerd.kill()
  await node.remove()
})

testRuntime(node)

t.test('a pod whose sandbox dies gets a new one', async (t) => {
  await node.create('again', { restartPolicy: 'Always' })
  await node.untilPod('again', 'to run', isPodReady)
  const [first] = await node.host.runtime.list('uid-again')
  await containerd.ctr('tasks', 'kill', '--signal', 'SIGKILL', first?.sandboxId ?? '')
  const pod = await node.untilPod(
    'again',
    'to run again',
    ({ status }) => status?.containerStatuses?.[0]?.restartCount === 1,
  )
  t.match(pod.status?.containerStatuses, [
    { containerID: /^containerd:\/\/[0-9a-f]{64}$/, state: { running: {} } },
  ])
})

t.test('a runtime with the systemd cgroup driver is refused at startup', async (t) => {
  const endpoint = `${node.dir}/systemd.sock`
  const listener = await listenRpc(node.platform.network, endpoint, (call) => {
    call.onMessage = () => {
      const config = encodeSparseMessage(cri.config.response, { linux: { cgroupDriver: 'systemd' } })
      call.send(call.path === cri.config.path ? config : new Uint8Array())
      call.finish({ code: 0, message: '' })
    }
  })
  t.teardown(() => listener.close())
  await t.rejects(createCriNodeHost(node.platform, { ...node.machine, endpoint }), /systemd cgroup driver/)
})

t.test('a pod that needs a feature that the runtime lacks is refused', async (t) => {
  await node.create('strict', { securityContext: { supplementalGroupsPolicy: 'Strict' } })
  const pod = await node.untilPod('strict', 'to fail', ({ status }) => status?.phase === 'Failed')
  t.equal(pod.status?.reason, 'SupplementalGroupsPolicyNotSupported')
  const spec = { containers: [], hostUsers: false }
  await t.rejects(
    runtimeHandlerOf(
      { client: node.api.client, host: node.host },
      podWithSpec(spec),
      new AbortController().signal,
    ),
    /hostUsers/,
  )
})

t.test('while containerd is down the node reports it, and containers keep running', async (t) => {
  await containerd.kill()
  t.match(await node.until('the problem', async () => node.host.network.problem()), /runtime is down/)
  await t.rejects(open(), /cannot use the container runtime at .*containerd.sock/)
  await containerd.start()
  await node.until('the runtime', async () => node.host.network.problem() === undefined)
  const result = await node.host.runtime.exec(await node.idOf('web', 'web'), ['hostname'], {
    timeoutMs: 60_000,
  })
  t.same(result, { exitCode: 0, output: 'web\n' })
})

testCleanUp(node, ['terminations'])
