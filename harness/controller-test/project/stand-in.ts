/** Gives the program the pod, environment, volumes and Services of the Deployment's container. */
import { pods } from '../../../lib/api/core/pod.ts'
import { services } from '../../../lib/api/core/service.ts'
import { formatLabelSelector } from '../../../lib/api/meta/selector.ts'
import { trusted } from '../../../lib/api/meta/json.ts'
import type { Deployment } from '../../../lib/api/types.ts'
import { localPortAnnotation } from '../../../apiserver/webhooks/service-address.ts'
import { containerEnvironment, expander } from '../../../kubelet/containers/environment.ts'
import type { KubeletPod } from '../../../kubelet/pods/pod.ts'
import { messageOf } from '../../../lib/platform/assert.ts'
import type { Launch } from '../../../cluster/library/clients/program.ts'
import type { StateObserver } from '../../../cluster/library/clients/state-observer.ts'
import type { Cluster } from '../../../cluster/library/types.ts'
import type { ControllerSandbox } from '../sandbox/sandbox.ts'
import { clearMounts, type ProjectMount, type MountSources, writeMount } from './mounts.ts'
import type { Project } from './project.ts'
import { inheritedArguments } from './workload.ts'

export interface StandInParts {
  readonly project: Project
  readonly mounts: readonly ProjectMount[]
  readonly sandbox: ControllerSandbox
  readonly observer: StateObserver
  readonly pod: KubeletPod
  readonly credentials: { readonly token: string; readonly certificateAuthority: string }
}

/** These variables come from the user's machine, because the container's values would not suit it. */
const hostVariables = ['PATH', 'HOME', 'KUBECONFIG']

/** Waits for the pod whose identity the program takes. */
export function placeholderPod(cluster: Cluster, { workload }: Project): Promise<KubeletPod> {
  const labelSelector = formatLabelSelector(trusted<Deployment>(workload.object).spec?.selector)
  return cluster.waitFor(`the pod of ${workload.object.kind} ${workload.name}`, async () => {
    const { items } = await cluster.client.resource(pods, workload.namespace).list({ labelSelector })
    return trusted<KubeletPod | undefined>(
      items.find(
        ({ metadata, status }) => metadata.name?.startsWith(workload.name) && status?.phase === 'Running',
      ),
    )
  })
}

/** Makes the apiserver call the program for the pod's Services. */
export async function redirectServices(
  { client }: Cluster,
  { routes }: Project,
  sandbox: ControllerSandbox,
): Promise<void> {
  for (const { service } of routes) {
    const ports = routes
      .filter((route) => route.service.name === service.name)
      .map(({ servicePort, targetPort }) => `${servicePort}:${sandbox.hostPortOf(targetPort)}`)
    const patch = { metadata: { annotations: { [localPortAnnotation]: ports.join() } } }
    await client.resource(services, service.namespace).patch(service.name, patch, { type: 'merge' })
  }
}

export class StandIn {
  readonly #parts: StandInParts
  readonly #sources: MountSources & { readonly services: readonly never[] }

  constructor(parts: StandInParts) {
    const { project, observer, pod, credentials } = parts
    const { namespace, template } = project.workload
    const { token, certificateAuthority } = credentials
    this.#parts = parts
    this.#sources = {
      pod: { ...pod, spec: trusted(template.spec) },
      facts: {
        podIPs: [pod.status?.podIP ?? ''],
        hostIPs: [pod.status?.hostIP ?? ''],
        nodeName: pod.spec.nodeName ?? '',
        allocatable: { cpu: '4', memory: '8Gi', 'ephemeral-storage': '100Gi' },
      },
      services: [],
      configMap: (name) => observer.state.get('ConfigMap', name, namespace),
      secret: (name) => observer.state.get('Secret', name, namespace),
      token: () => token,
      account: { token, namespace, 'ca.crt': certificateAuthority },
    }
  }

  /** Prepares a start of the container. @throws Error that names a missing Secret, ConfigMap or key */
  launch(program: readonly string[]): Launch {
    const { project, mounts, sandbox, pod } = this.#parts
    const { container, name } = project.workload
    try {
      clearMounts(sandbox.filesRoot, mounts)
      for (const mount of mounts) writeMount(sandbox.filesRoot, mount, this.#sources)
      const variables = containerEnvironment(container, this.#sources)
      const values = new Map(variables.map(({ name, value }) => [name, this.#reachable(value)]))
      for (const variable of hostVariables) values.delete(variable)
      const args = inheritedArguments(container, program)
        // Without mounts, drop the flags for leader election. controller-runtime would need the
        // ServiceAccount's volume to find the Lease's namespace.
        .filter(
          (word) => sandbox.hasMounts || !/^--?(leader-elect|enable-leader-election)(=true)?$/.test(word),
        )
        .map((word) => this.#reachable(expander(values)(word)))
      const inCluster = {
        KUBERNETES_SERVICE_HOST: '127.0.0.1',
        KUBERNETES_SERVICE_PORT: `${sandbox.apiPort}`,
      }
      const environment = {
        HOSTNAME: pod.metadata.name,
        ...(sandbox.hasMounts ? { ...inCluster, TMPDIR: '/tmp' } : { TMPDIR: `${sandbox.filesRoot}/tmp` }),
        ...Object.fromEntries(values),
      }
      return sandbox.launch({ command: [...program, ...args], environment }, pod.metadata.name)
    } catch (cause) {
      throw new Error(
        `container ${container.name} of ${name} cannot start: ${messageOf(cause)}; add it with --manifests`,
        { cause },
      )
    }
  }

  /** Call after a ConfigMap or Secret has changed. */
  refresh(): void {
    const { mounts, sandbox } = this.#parts
    for (const mount of mounts) {
      try {
        writeMount(sandbox.filesRoot, mount, this.#sources)
      } catch {
        // A running container keeps its files when their source is deleted.
      }
    }
  }

  /** Without mounts, a volume's path in an argument or variable is replaced with the path of its files. */
  #reachable(text: string): string {
    const { mounts, sandbox } = this.#parts
    if (sandbox.hasMounts) return text
    return text.replace(/(?<=^|[=,])\/[^,]*/g, (path) =>
      mounts.some((mount) => `${path}/`.startsWith(`${mount.path}/`)) ? sandbox.filesRoot + path : path,
    )
  }
}
