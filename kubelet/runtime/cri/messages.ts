/**
 * Protobuf tables for the subset of the CRI that the kubelet uses.
 * Source: k8s.io/cri-api, runtime/v1/api.proto.
 */
import { bytes, enumField, flag, int, repeated, text } from '../../../lib/platform/encoding/protobuf/field.ts'
import { many, map, type MessageOf, one } from '../../../lib/platform/encoding/protobuf/sparse.ts'
import { method } from '../../rpc/method.ts'

const runtime = 'runtime.v1.RuntimeService'
const images = 'runtime.v1.ImageService'

const byId = { id: text(1) }
const url = { url: text(1) }
const boxed = { value: int(1) }
const imageSpec = { image: text(1), userSpecifiedImage: text(18) }
const namespaceMode = { POD: 0, CONTAINER: 1, NODE: 2, TARGET: 3 }
const namespaces = {
  network: enumField(1, namespaceMode),
  pid: enumField(2, namespaceMode),
  ipc: enumField(3, namespaceMode),
  targetId: text(4),
}
const profile = {
  type: enumField(1, { RuntimeDefault: 0, Unconfined: 1, Localhost: 2 }),
  localhostRef: text(2),
}

const sandboxConfig = {
  metadata: one(1, { name: text(1), uid: text(2), namespace: text(3), attempt: int(4) }),
  hostname: text(2),
  logDirectory: text(3),
  portMappings: many(5, {
    protocol: enumField(1, { tcp: 0, udp: 1, sctp: 2 }),
    containerPort: int(2),
    hostPort: int(3),
    hostIP: text(4),
  }),
  labels: map(6),
  annotations: map(7),
  linux: one(8, {
    cgroupParent: text(1),
    securityContext: one(2, {
      namespaces: one(1, namespaces),
      privileged: flag(6),
      seccomp: one(9, profile),
    }),
    sysctls: map(3),
  }),
}

const resources = {
  cpuPeriodUs: int(1),
  cpuQuotaUs: int(2),
  cpuShares: int(3),
  memoryLimitBytes: int(4),
  oomScoreAdj: int(5),
  hugePageLimits: many(8, { pageSize: text(1), limit: int(2) }),
  unified: map(9),
  memorySwapLimitBytes: int(10),
}

const securityContext = {
  capabilities: one(1, { add: repeated(text(1)), drop: repeated(text(2)) }),
  privileged: flag(2),
  namespaces: one(3, namespaces),
  runAsUser: one(5, boxed),
  runAsUsername: text(6),
  readonlyRootfs: flag(7),
  supplementalGroups: repeated(int(8)),
  noNewPrivs: flag(11),
  runAsGroup: one(12, boxed),
  maskedPaths: repeated(text(13)),
  readonlyPaths: repeated(text(14)),
  seccomp: one(15, profile),
  apparmor: one(16, profile),
}

const containerConfig = {
  metadata: one(1, { name: text(1), attempt: int(2) }),
  image: one(2, imageSpec),
  command: repeated(text(3)),
  workingDir: text(5),
  envs: many(6, { name: text(1), value: text(2) }),
  mounts: many(7, {
    destination: text(1),
    source: text(2),
    isReadOnly: flag(3),
    propagation: enumField(5, { private: 0, rslave: 1, rshared: 2 }),
  }),
  devices: many(8, { containerPath: text(1), hostPath: text(2), permissions: text(3) }),
  labels: map(9),
  annotations: map(10),
  logPath: text(11),
  stdin: flag(12),
  stdinOnce: flag(13),
  tty: flag(14),
  linux: one(15, { resources: one(1, resources), securityContext: one(2, securityContext) }),
  cdiDevices: many(17, { name: text(1) }),
}

const containerState = { created: 0, running: 1, exited: 2, unknown: 3 }
const containerStatus = {
  state: enumField(3, containerState),
  createdAtNs: int(4),
  startedAtNs: int(5),
  finishedAtNs: int(6),
  exitCode: int(7),
  reason: text(10),
  message: text(11),
}
const sandboxStatus = {
  isNotReady: flag(3),
  createdAtNs: int(4),
  network: one(5, { ip: text(1), additionalIps: many(2, { ip: text(1) }) }),
}
const image = {
  id: text(1),
  names: repeated(text(2)),
  digests: repeated(text(3)),
  sizeBytes: int(4),
  isPinned: flag(8),
}

export type SandboxConfig = MessageOf<typeof sandboxConfig>
export type ContainerConfig = MessageOf<typeof containerConfig>
export type CriSecurityContext = MessageOf<typeof securityContext>
export type CriResources = MessageOf<typeof resources>
export type CriStatus = MessageOf<typeof containerStatus>
export type CriImage = MessageOf<typeof image>

export const cri = {
  version: method(runtime, 'Version', {}, { name: text(2), version: text(3) }),
  status: method(
    runtime,
    'Status',
    {},
    {
      status: one(1, { conditions: many(1, { type: text(1), isTrue: flag(2), message: text(4) }) }),
      handlers: many(3, { name: text(1) }),
    },
  ),
  config: method(
    runtime,
    'RuntimeConfig',
    {},
    { linux: one(1, { cgroupDriver: enumField(1, { systemd: 0, cgroupfs: 1 }) }) },
  ),
  updateConfig: method(
    runtime,
    'UpdateRuntimeConfig',
    { config: one(1, { network: one(1, { podCidr: text(1) }) }) },
    {},
  ),

  runSandbox: method(
    runtime,
    'RunPodSandbox',
    { config: one(1, sandboxConfig), runtimeHandler: text(2) },
    byId,
  ),
  stopSandbox: method(runtime, 'StopPodSandbox', byId, {}),
  removeSandbox: method(runtime, 'RemovePodSandbox', byId, {}),
  sandboxStatus: method(runtime, 'PodSandboxStatus', byId, { status: one(1, sandboxStatus) }),
  listSandboxes: method(
    runtime,
    'ListPodSandbox',
    { filter: one(1, { labels: map(3) }) },
    {
      items: many(1, {
        id: text(1),
        metadata: one(2, { attempt: int(4) }),
        isNotReady: flag(3),
        annotations: map(6),
      }),
    },
  ),

  create: method(
    runtime,
    'CreateContainer',
    { sandboxId: text(1), config: one(2, containerConfig), sandboxConfig: one(3, sandboxConfig) },
    byId,
  ),
  start: method(runtime, 'StartContainer', byId, {}),
  stop: method(runtime, 'StopContainer', { id: text(1), timeoutSeconds: int(2) }, {}),
  remove: method(runtime, 'RemoveContainer', byId, {}),
  update: method(runtime, 'UpdateContainerResources', { id: text(1), linux: one(2, resources) }, {}),
  reopenLog: method(runtime, 'ReopenContainerLog', byId, {}),
  containerStatus: method(runtime, 'ContainerStatus', byId, { status: one(1, containerStatus) }),
  listContainers: method(
    runtime,
    'ListContainers',
    { filter: one(1, { sandboxId: text(3), labels: map(4) }) },
    {
      items: many(1, {
        id: text(1),
        imageRef: text(5),
        state: enumField(6, containerState),
        annotations: map(9),
      }),
    },
  ),
  stats: method(runtime, 'ContainerStats', byId, {
    stats: one(1, {
      cpu: one(2, { nanoseconds: one(2, boxed) }),
      memory: one(3, {
        workingSetBytes: one(2, boxed),
        usageBytes: one(4, boxed),
        rssBytes: one(5, boxed),
        pageFaults: one(6, boxed),
        majorPageFaults: one(7, boxed),
      }),
      writableLayer: one(4, { usedBytes: one(3, boxed) }),
    }),
  }),

  execSync: method(
    runtime,
    'ExecSync',
    { id: text(1), command: repeated(text(2)), timeoutSeconds: int(3) },
    { stdout: bytes(1), stderr: bytes(2), exitCode: int(3) },
  ),
  exec: method(
    runtime,
    'Exec',
    {
      id: text(1),
      command: repeated(text(2)),
      tty: flag(3),
      stdin: flag(4),
      stdout: flag(5),
      stderr: flag(6),
    },
    url,
  ),
  attach: method(
    runtime,
    'Attach',
    { id: text(1), stdin: flag(2), tty: flag(3), stdout: flag(4), stderr: flag(5) },
    url,
  ),
  portForward: method(runtime, 'PortForward', { id: text(1), ports: repeated(int(2)) }, url),

  listImages: method(images, 'ListImages', {}, { items: many(1, image) }),
  imageStatus: method(
    images,
    'ImageStatus',
    { image: one(1, imageSpec), verbose: flag(2) },
    { image: one(1, image), info: map(2) },
  ),
  pullImage: method(
    images,
    'PullImage',
    { image: one(1, imageSpec), auth: one(2, { username: text(1), password: text(2) }) },
    byId,
  ),
  removeImage: method(images, 'RemoveImage', { image: one(1, imageSpec) }, {}),
}
