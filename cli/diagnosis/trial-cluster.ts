/** The live checks of `skedia doctor`: starts a temporary two-node cluster and runs pods in it. */
import { pods } from '../../lib/api/core/pod.ts'
import type { Pod } from '../../lib/api/types.ts'
import { type ComponentClient, createApiClient } from '../../lib/client/index.ts'
import { endpointOf } from '../../cluster/definition/configuration.ts'
import { limitationsOf } from '../../cluster/lifecycle/limitations.ts'
import { stateHome } from '../../cluster/state/directory/location.ts'
import { clusterIdentity } from '../../cluster/state/pki/identities.ts'
import type { Shell } from '../../cluster/host/shell.ts'
import { startEphemeralCluster } from '../../cluster/lifecycle/ephemeral-cluster.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import { sleep } from '../../lib/platform/clock.ts'
import { toHex } from '../../lib/platform/encoding/hex.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import type { MachineFinding } from './machine-checks.ts'

interface TrialOptions {
  /** An image to pull. Without one, nothing outside this machine is contacted. */
  readonly image?: string | undefined
  /** The timeout of each step. */
  readonly timeoutSeconds: number
}

interface Trial extends TrialOptions {
  readonly platform: Platform
  readonly client: ComponentClient
}

const builtInImage = 'skedia.local/web:1'
const clusterName = 'kubernetes.default.svc.cluster.local'
const firewallFix = 'see "Pods or nodes cannot connect" in docs/troubleshooting.md'
const pollMs = 100

/** The cluster removes itself even if this process is killed. */
export async function runTrialCluster(
  shell: Shell,
  platform: Platform,
  options: TrialOptions,
): Promise<readonly MachineFinding[]> {
  const { files, random } = platform
  const name = `doctor-${toHex(random.bytes(3))}`
  const dir = `${stateHome(shell, files)}/${name}`
  const flags = `--name=${name} --timeout=${options.timeoutSeconds} --runtime=runc --members=1 --apiservers=1 --nodes=2`
  const starting = startEphemeralCluster(platform, {
    skedia: [shell.nodePath, shell.entry],
    dir,
    flags: flags.split(' '),
  })
  const started = await attempt('test cluster', firewallFix, () =>
    starting.then(() => 'two nodes became Ready'),
  )
  if (started.result !== 'ok') return [started]
  const running = await starting
  const tls = clusterIdentity(files, dir, 'admin')
  const client = createApiClient(platform, {
    servers: [endpointOf(running.cluster)],
    tls,
    userAgent: 'skedia-doctor',
  })
  try {
    return [
      started,
      ...(await runPods({ ...options, platform, client })),
      ...limitationsOf(platform, running).map(
        (found): MachineFinding => ({ check: 'limitation', result: 'limited', found }),
      ),
    ]
  } finally {
    client.close()
    await running.stop()
  }
}

async function runPods(trial: Trial): Promise<readonly MachineFinding[]> {
  let serverIp: string | undefined
  const container = await attempt(
    'container',
    'see "Pods do not start" in docs/troubleshooting.md',
    async () => {
      const server = await runPod(trial, podOf('server', 'n1'), ({ status }) => status?.phase === 'Running')
      serverIp = server.status?.podIP
      return `${builtInImage} is running`
    },
  )
  if (container.result !== 'ok') return [container]
  const runOnOtherNode = async (name: string, command: string, success: string): Promise<string> => {
    // The server and the node's DNS may still be starting.
    const script = `for try in 1 2 3; do out=$(timeout 4 ${command} 2>&1) && exit; sleep 1; done; echo "${command} failed: $out"; exit 1`
    await runPod(
      trial,
      podOf(name, 'n2', builtInImage, ['sh', '-c', script]),
      ({ status }) => status?.phase === 'Succeeded',
    )
    return success
  }
  const pull = async (image: string): Promise<string> => {
    // The command does not exist, so nothing from the image runs.
    await runPod(trial, podOf('pull', 'n1', image, ['/skedia-pull-only']), ({ status }) =>
      Boolean(status?.containerStatuses?.[0]?.imageID),
    )
    return `pulled ${image}`
  }
  const { image } = trial
  const others = await Promise.all([
    attempt('DNS', 'see "Names do not resolve" in docs/troubleshooting.md', () =>
      runOnOtherNode('dns', `nslookup -type=a ${clusterName}.`, `a pod resolved ${clusterName}`),
    ),
    attempt('pod network', firewallFix, () =>
      runOnOtherNode('client', `wget -qO- http://${serverIp}:8080`, 'a pod reached a pod on another node'),
    ),
    ...(image
      ? [attempt('image pull', 'see "Image pulls fail" in docs/troubleshooting.md', () => pull(image))]
      : []),
  ])
  return [container, ...others]
}

function podOf(name: string, nodeName: string, image = builtInImage, command?: string[]): Pod {
  return {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name },
    spec: {
      nodeName,
      restartPolicy: 'Never',
      containers: [
        { name, image, terminationMessagePolicy: 'FallbackToLogsOnError', ...(command && { command }) },
      ],
    },
  }
}

/** @throws Error with the container's last message if the pod fails or times out */
async function runPod(
  { client, platform, timeoutSeconds }: Trial,
  spec: Pod,
  isDone: (pod: Pod) => boolean,
): Promise<Pod> {
  const api = client.resource(pods, 'default')
  const deadlineMs = platform.clock.monotonicMs() + timeoutSeconds * 1000
  const { metadata } = await api.create(spec)
  for (;;) {
    const pod = await api.get(metadata.name)
    if (isDone(pod)) return pod
    const { waiting, terminated } = pod.status.containerStatuses?.[0]?.state ?? {}
    const message = (terminated ?? waiting)?.message ?? pod.status.message
    const hasFailed = pod.status.phase === 'Failed' || /Err|Invalid|BackOff/.test(waiting?.reason ?? '')
    if (hasFailed || platform.clock.monotonicMs() > deadlineMs)
      throw new Error(message ?? `pod ${metadata.name} is ${waiting?.reason ?? pod.status.phase}`)
    await sleep(platform.clock, pollMs)
  }
}

async function attempt(check: string, fix: string, run: () => Promise<string>): Promise<MachineFinding> {
  try {
    return { check, result: 'ok', found: await run() }
  } catch (error) {
    return { check, result: 'broken', found: messageOf(error).trim().replace(/\s+/g, ' '), fix }
  }
}
