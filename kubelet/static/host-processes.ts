/**
 * Publishes host processes, namely the control plane of `skedia up`, as mirror pods in kube-system and serves
 * their logs. The supervisor lists them in a JSON file. The kubelet never starts or stops them.
 */
import { setCondition } from '../../lib/api/meta/conditions.ts'
import { trusted } from '../../lib/api/meta/json.ts'
import type { ContainerState, PodCondition, PodStatus } from '../../lib/api/types.ts'
import { formatTime } from '../../lib/platform/clock.ts'
import type { KubeletPod } from '../pods/pod.ts'
import { type OpenLog, openLogFiles } from '../runtime/log-files.ts'
import type { LogReader } from '../streaming/logs.ts'
import type { WorkerContext } from '../pods/worker-context.ts'
import { localPodOf } from './local-pod.ts'

/** One entry of the file. */
export interface HostProcessEntry {
  /** `a1` */
  readonly name: string
  /** `kube-apiserver`; the pod is called `<component>-<name>`. */
  readonly component: string
  readonly tier: 'control-plane' | 'node'
  /** The node that publishes the mirror pod. */
  readonly nodeName: string
  /** The address at which pods reach the host, reported as the pod IP. */
  readonly address?: string | undefined
  readonly annotations?: Readonly<Record<string, string>> | undefined
  /** The program and version, reported as the image. */
  readonly image: string
  readonly command?: readonly string[]
  readonly logFile: string
  /** Set while it runs. */
  readonly pid?: number | undefined
  readonly restarts: number
  readonly isReady: boolean
  readonly state: ContainerState
}

const namespace = 'kube-system'

export class HostProcesses implements LogReader {
  readonly #context: WorkerContext
  readonly #path: string
  #text = '[]'
  /** By the pod's name. */
  #shown = new Map<
    string,
    { readonly entry: HostProcessEntry; readonly pod: KubeletPod; readonly status: PodStatus }
  >()

  constructor(context: WorkerContext, path: string) {
    this.#context = context
    this.#path = path
  }

  /**
   * Reads the file, reports status changes, and returns a pod for each process.
   * @throws FilesError, SyntaxError
   */
  async sync(): Promise<readonly KubeletPod[]> {
    const { platform, config, report } = this.#context
    const text = platform.files.exists(this.#path) ? platform.files.readText(this.#path) : '[]'
    if (text !== this.#text) {
      const own = trusted<HostProcessEntry[]>(JSON.parse(text)).filter(
        ({ nodeName }) => nodeName === config.nodeName,
      )
      this.#shown = new Map(
        own.map((entry) => [
          podNameOf(entry),
          { entry, pod: this.#podOf(entry), status: this.#statusOf(entry) },
        ]),
      )
      this.#text = text
      for (const { pod, status } of this.#shown.values()) report(pod, status, false)
    }
    return Array.from(this.#shown.values(), ({ pod }) => pod)
  }

  /** Finds the process behind a mirror pod. Its `logFile` is the id for `openLog`. */
  find(pod: { readonly namespace: string; readonly name: string }): HostProcessEntry | undefined {
    return pod.namespace === namespace ? this.#shown.get(pod.name)?.entry : undefined
  }

  /** A process keeps its log file across restarts, so following the log never ends. */
  async state(): Promise<{ readonly state: 'running' }> {
    return { state: 'running' }
  }

  openLog(logFile: string, onChange?: () => void): OpenLog {
    return openLogFiles(this.#context.platform, logFile, onChange)
  }

  /** A line without a timestamp, such as part of a stack trace, gets the current time. */
  recordOf(line: string): string {
    const time = /"time":"([^" ]+)"/.exec(line)?.[1] ?? formatTime(this.#context.platform.clock.wallMs())
    return `${time} stdout F ${line}`
  }

  #podOf(entry: HostProcessEntry): KubeletPod {
    const { name, component, tier, image, command, nodeName, annotations = {} } = entry
    // Prometheus copies pod labels to the target. `instance` would default to the address, which is shared.
    const labels = { component, tier, instance: name }
    // Without explicit zero requests, the scheduler would assume defaults and avoid this node.
    const resources = { requests: { cpu: '0', memory: '0' } }
    const containers = [{ name: component, image, ...(command && { command }), resources }]
    return localPodOf(
      this.#context.platform.crypto,
      {
        metadata: { name: podNameOf(entry), namespace, labels, annotations },
        spec: { containers, hostNetwork: true, priorityClassName: 'system-node-critical' },
      },
      { nodeName, path: this.#path },
    )
  }

  #statusOf(entry: HostProcessEntry): PodStatus {
    const { component, image, restarts, isReady, state, address } = entry
    const { config, platform } = this.#context
    const now = formatTime(platform.clock.wallMs())
    const before = this.#shown.get(podNameOf(entry))?.status
    const statuses = { PodScheduled: true, Initialized: true, ContainersReady: isReady, Ready: isReady }
    let conditions: readonly PodCondition[] = before?.conditions ?? []
    for (const [type, isTrue] of Object.entries(statuses))
      conditions = setCondition(conditions, { type, status: isTrue ? 'True' : 'False' }, now)
    return {
      phase: 'Running',
      qosClass: 'BestEffort',
      startTime: before?.startTime ?? now,
      hostIP: config.address,
      hostIPs: [{ ip: config.address }],
      ...(address === undefined ? {} : { podIP: address, podIPs: [{ ip: address }] }),
      conditions,
      containerStatuses: [
        // Log tools such as stern skip containers that have no ID.
        {
          name: component,
          containerID: `process://${entry.name}-${restarts}`,
          image,
          imageID: '',
          restartCount: restarts,
          ready: isReady,
          state,
        },
      ],
    }
  }
}

function podNameOf({ component, name }: HostProcessEntry): string {
  return `${component}-${name}`
}
