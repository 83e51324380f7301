/** What runs in the cluster during its life: manifests, the programs of their containers, and images. */
import type {
  ConfigMap,
  Container,
  Deployment,
  Job,
  Pod,
  PodSpec,
  Secret,
  Service,
  StatefulSet,
} from '../../../lib/api/types.ts'
import { type ImageDescription, writeLayout } from '../../../kubelet/images/image-build.ts'
import { webImages } from '../../../kubelet/images/web-image.ts'
import { machineArchitecture } from '../../../kubelet/index.ts'
import { defined } from '../../../lib/platform/assert.ts'
import { type LifeMachine, registryDirectory, userDirectory } from './machine.ts'

/** Shell scripts. The simulation has a model of each. */
export const lifePrograms = {
  /** Serves the files in /scratch, among them those for its probes. */
  serve:
    'touch /scratch/ready /scratch/alive; echo started; httpd -f -p 8080 -h /scratch & trap exit TERM; wait',
  idle: 'sleep 2000000000 & trap exit TERM; wait',
  succeed: 'sleep 1',
  fail: 'exit 1',
  /** Ignores SIGTERM, because it runs as process 1 without a handler. */
  linger: 'exec sleep 2000000000',
} as const

export type LifeProgramName = keyof typeof lifePrograms

const sampleImage = 'skedia.local/web:1'

function container(program: LifeProgramName, more: Partial<Container> = {}): Container {
  return { name: 'main', image: sampleImage, command: ['sh', '-c', lifePrograms[program]], ...more }
}

function podOf(name: string, spec: PodSpec): Pod {
  const metadata = { name, labels: { role: 'visitor' } }
  return { apiVersion: 'v1', kind: 'Pod', metadata, spec: { terminationGracePeriodSeconds: 3, ...spec } }
}

export function sampleConfigMapOf(value: string): ConfigMap {
  return { apiVersion: 'v1', kind: 'ConfigMap', metadata: { name: 'settings' }, data: { value } }
}

export function sampleSecretOf(value: string): Secret {
  return { apiVersion: 'v1', kind: 'Secret', metadata: { name: 'keys' }, stringData: { value } }
}

/**
 * The pod that lives through all events. It has a volume of each kind, each mounted at a path with the
 * volume's name.
 */
export const survivor = 'db-0'

const volumes = [
  { name: 'settings', configMap: { name: 'settings' } },
  { name: 'keys', secret: { secretName: 'keys' } },
  {
    name: 'labels',
    downwardAPI: { items: [{ path: 'value', fieldRef: { fieldPath: "metadata.labels['value']" } }] },
  },
  {
    name: 'token',
    projected: { sources: [{ serviceAccountToken: { path: 'value', expirationSeconds: 600 } }] },
  },
  { name: 'scratch', emptyDir: {} },
]

const probeOf = (path: string) => ({ httpGet: { path, port: 8080 }, periodSeconds: 1, timeoutSeconds: 5 })

export const database: StatefulSet = {
  apiVersion: 'apps/v1',
  kind: 'StatefulSet',
  metadata: { name: 'db' },
  spec: {
    selector: { matchLabels: { app: 'db' } },
    template: {
      metadata: { labels: { app: 'db' } },
      spec: {
        terminationGracePeriodSeconds: 3,
        volumes,
        containers: [
          container('serve', {
            volumeMounts: [...volumes, { name: 'data' }].map(({ name }) => ({ name, mountPath: `/${name}` })),
            readinessProbe: { ...probeOf('/ready'), failureThreshold: 1 },
            startupProbe: { ...probeOf('/alive'), failureThreshold: 120 },
            livenessProbe: probeOf('/alive'),
          }),
        ],
      },
    },
    volumeClaimTemplates: [
      {
        apiVersion: 'v1',
        kind: 'PersistentVolumeClaim',
        metadata: { name: 'data' },
        spec: { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '1Mi' } } },
      },
    ],
  },
}

export const databaseService: Service = {
  apiVersion: 'v1',
  kind: 'Service',
  metadata: { name: 'db' },
  spec: { selector: { app: 'db' }, ports: [{ port: 80, targetPort: 8080 }] },
}

/** One container that idles, and one that keeps crashing. */
export const bystanders: Deployment = {
  apiVersion: 'apps/v1',
  kind: 'Deployment',
  metadata: { name: 'bystander' },
  spec: {
    selector: { matchLabels: { app: 'bystander' } },
    template: {
      metadata: { labels: { app: 'bystander' } },
      spec: {
        terminationGracePeriodSeconds: 3,
        containers: [container('idle'), container('fail', { name: 'crashing' })],
      },
    },
  },
}

/** A pod without probes, and with only the usual token. */
export const quietSpec: PodSpec = { containers: [container('idle')] }
export const tokenPath = '/var/run/secrets/kubernetes.io/serviceaccount/token'

/** Pods that pass through the phases of a pod's life within a few seconds. */
export function visitorsOf(round: number): {
  readonly pulling: Pod
  readonly initializing: Pod
  readonly job: Job
} {
  return {
    pulling: podOf(`pulling-${round}`, {
      containers: [container('idle', { image: `localhost:5000/pulled:${round}` })],
    }),
    initializing: podOf(`initializing-${round}`, {
      initContainers: [container('succeed', { name: 'init' })],
      containers: [container('idle')],
    }),
    job: jobOutside(`job-${round}`, []),
  }
}

/** A Job of one second that avoids `nodes`. */
export function jobOutside(name: string, nodes: readonly string[]): Job {
  const matchExpressions = [{ key: 'kubernetes.io/hostname', operator: 'NotIn', values: [...nodes] }]
  const nodeAffinity = {
    requiredDuringSchedulingIgnoredDuringExecution: { nodeSelectorTerms: [{ matchExpressions }] },
  }
  const { spec } = podOf('', {
    restartPolicy: 'Never',
    containers: [container('succeed')],
    ...(nodes.length > 0 && { affinity: { nodeAffinity } }),
  })
  return { apiVersion: 'batch/v1', kind: 'Job', metadata: { name }, spec: { template: { spec } } }
}

/** A new pod for a node, with a container for each loaded image. It terminates slowly. */
export function newcomerOf(name: string, node: string, loaded: readonly number[]): Pod {
  const others = loaded.map((round) =>
    container('idle', { name: `image-${round}`, image: `skedia.local/loaded:${round}` }),
  )
  return podOf(name, {
    nodeSelector: { 'kubernetes.io/hostname': node },
    containers: [container('linger'), ...others],
  })
}

/** The content of /marker in the images of a round. */
export function markerOf(kind: 'loaded' | 'pulled', round: number): string {
  return `${kind} ${round}\n`.repeat(1000)
}

function imageOf({ busybox }: LifeMachine, kind: 'loaded' | 'pulled', round: number): ImageDescription {
  const base = defined(webImages(busybox, machineArchitecture())[0], 'the sample image')
  const marker = { type: 'file', path: 'marker', content: markerOf(kind, round), mode: 0o644 } as const
  return { ...base, name: `skedia.local/${kind}:${round}`, layers: [...base.layers, [marker]] }
}

/** Writes an archive for `skedia image load`, and returns its path on the machine. */
export async function writeArchive(machine: LifeMachine, round: number): Promise<string> {
  const path = `${userDirectory}/image`
  machine.platform.files.removeTree(machine.root + path)
  await writeLayout(machine.platform, machine.root + path, [imageOf(machine, 'loaded', round)])
  return path
}

/** Puts `pulled:<round>` into the machine's registry. */
export async function pushImage(machine: LifeMachine, round: number): Promise<void> {
  const { files } = machine.platform
  const layout = `${machine.root}${registryDirectory}/layout`
  const repository = `${machine.root}${registryDirectory}/v2/pulled`
  await writeLayout(machine.platform, `${layout}`, [imageOf(machine, 'pulled', round)])
  const index: { manifests: readonly { digest: string }[] } = JSON.parse(
    files.readText(`${layout}/index.json`),
  )
  for (const name of ['blobs', 'manifests']) files.makeDirectory(`${repository}/${name}`)
  for (const hex of files.list(`${layout}/blobs/sha256`)) {
    const isManifest = index.manifests[0]?.digest === `sha256:${hex}`
    const path = `${repository}/${isManifest ? `manifests/${round}` : `blobs/sha256:${hex}`}`
    if (!files.exists(path))
      files.write(path, files.readBytes(`${layout}/blobs/sha256/${hex}`), { isDurable: true })
  }
  files.removeTree(`${layout}`)
}
