/**
 * The oracle "nothing is left over": each address, mount, file, cgroup and rule has an owner that exists.
 * Conversely, no cleanup may release the address of a running pod, because the next pod would then get the
 * same address.
 */
import { persistentVolumes } from '../../../lib/api/core/persistent-volume.ts'
import { isPodTerminal } from '../../../lib/api/core/pod-conditions.ts'
import { pods } from '../../../lib/api/core/pod.ts'
import type { Pod } from '../../../lib/api/persisted.ts'
import { readContainer } from '../../../kubelet/index.ts'
import { readState } from '../../../kubelet/state/state-files.ts'
import { FilesError } from '../../../lib/platform/files.ts'
import { isDefined } from '../../../lib/platform/narrowing.ts'
import type { LifeObserver } from './observer.ts'

const uidPattern = /[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}/

export function checkLeftovers(observer: LifeObserver): Promise<void> {
  return observer.eventually('nothing left over', 'the cleanup', async () => {
    const all = (await observer.all(pods).list()).items
    const volumes = (await observer.all(persistentVolumes).list()).items.map(({ metadata }) => metadata.name)
    const found = [...leftoversOfMachine(observer, all)]
    for (const node of observer.nodes) {
      const own = all.filter(({ spec }) => spec.nodeName === node)
      found.push(
        ...leftoversOfNode(observer, { node, own, volumes }),
        ...(await strayRules(observer, node, all)),
      )
    }
    return found.slice(0, 8).join(', ')
  })
}

/** The ids of the containers whose cgroups have processes. */
export function populatedContainerIds(observer: LifeObserver): readonly string[] {
  const { platform, root } = observer.machine
  return cgroupsOf(observer)
    .filter(
      (path) => /\/[0-9a-f]{64}$/.test(path) && platform.files.readText(`${root}${path}/cgroup.procs`) !== '',
    )
    .map((path) => path.slice(-64))
}

/** The first process of each container of a pod. It needs no API, because the pod's logs show its uid. */
export function containerPids(observer: LifeObserver, pod: string): readonly number[] {
  const { platform, root } = observer.machine
  const uids = pathsIn(observer, '/var/log/pods')
    .map((path) => path.split(`_${pod}_`)[1])
    .filter(isDefined)
  return cgroupsOf(observer)
    .filter((path) => /\/[0-9a-f]{64}$/.test(path) && uids.some((uid) => path.includes(uid)))
    .flatMap((path) => {
      const pids = unlessGone(() => platform.files.readText(`${root}${path}/cgroup.procs`))
      return Number.parseInt(pids ?? '', 10) || []
    })
}

function* leftoversOfMachine(observer: LifeObserver, all: readonly Pod[]): Iterable<string> {
  const { platform, root, dir } = observer.machine
  const running = populatedContainerIds(observer)
  const hasOwner = (path: string): boolean => all.some(({ metadata }) => path.includes(metadata.uid))
  for (const path of cgroupsOf(observer)) {
    const container = /[0-9a-f]{64}$/.exec(path)?.[0]
    const isLeftover = container ? !running.includes(container) : uidPattern.test(path) && !hasOwner(path)
    if (isLeftover) yield path
  }
  for (const path of pathsIn(observer, '/run/runc')) if (!running.includes(nameOf(path))) yield path
  for (const path of pathsIn(observer, '/var/log/pods'))
    if (!hasOwner(path) || !platform.files.readLink(root + path).startsWith(`${dir}/`)) yield path
  for (const path of pathsIn(observer, '/var/log/containers'))
    if (!hasOwner(platform.files.readLink(root + path))) yield path
  // A file that is named after a digest is the download of a failed pull, which is rightly kept for an hour.
  for (const path of pathsIn(observer, `${dir}/images/tmp`))
    if (!/-[0-9a-f]{64}$/.test(nameOf(path))) yield path
}

function* leftoversOfNode(
  observer: LifeObserver,
  {
    node,
    own,
    volumes,
  }: { readonly node: string; readonly own: readonly Pod[]; readonly volumes: readonly string[] },
): Iterable<string> {
  const { platform, root, dir } = observer.machine
  const below = (name: string) => pathsIn(observer, `${dir}/nodes/${node}/${name}`)
  const live = own.filter((pod) => !isPodTerminal(pod))
  const isOf = (owners: readonly Pod[], text = '') =>
    owners.some(({ metadata }) => text.includes(metadata.uid))
  const containers = below('containers')
  const sandboxes = below('sandboxes').filter((path) => {
    if (!path.endsWith('.json')) return false
    const stored = readState<{ ip: string; request: { podUid: string } }>(platform.files, root + path)
    return live.some(
      ({ metadata, status }) => metadata.uid === stored?.request.podUid && status.podIP === stored.ip,
    )
  })
  const isOfSandbox = (path: string) => sandboxes.includes(path.replace(/\.\w+$/, '.json'))
  const running = populatedContainerIds(observer)
  const strays = [
    ...below('pods').filter((path) => !isOf(live, path)),
    ...[...below('checkpoints'), ...below('logs')].filter((path) => !isOf(own, path)),
    ...below('log-names').filter((path) => !isOf(own, platform.files.readLink(root + path))),
    ...containers.filter(
      (path) => !isOf(own, readContainer(platform.files, root + path)?.record.owner.podUid),
    ),
    ...containers
      .filter((path) => !running.includes(nameOf(path)))
      .flatMap((path) => pathsIn(observer, path))
      .filter((path) => path.endsWith('/upper')),
    ...below('exits').filter((path) => !containers.some((one) => nameOf(path).startsWith(nameOf(one)))),
    ...below('sandboxes').filter((path) => !isOfSandbox(path)),
    ...below('ipam/skedia').filter(
      (path) => /\/[\d.]+$/.test(path) && !live.some(({ status }) => status.podIP === nameOf(path)),
    ),
    ...below('volumes').filter((path) => !volumes.some((name) => nameOf(path).startsWith(name))),
  ]
  yield* strays
  const reserved = below('ipam/skedia').map(nameOf)
  for (const { metadata, spec, status } of live)
    if (status.podIP && !spec.hostNetwork && !reserved.includes(status.podIP))
      yield `${metadata.name} uses ${status.podIP} without a reservation`
  for (const path of observer.machine.mountPoints())
    if (path.includes(`/nodes/${node}/`))
      if (
        !path.startsWith(`${dir}/`) ||
        !(isOf(live, path) || isOfSandbox(path) || running.some((id) => path.includes(id)))
      )
        yield `the mount ${path}`
}

/** The pod addresses in a node's rules that no pod has. */
async function strayRules(
  observer: LifeObserver,
  node: string,
  all: readonly Pod[],
): Promise<readonly string[]> {
  const rules = (await observer.machine.rulesOf?.(node)) ?? ''
  const prefix = observer.cluster.network?.podCidr.replace(/(\.\d+){2}\/\d+$/, '.') ?? ''
  return [...new Set(rules.match(/(\d+\.){3}\d+(?![\d/])/g))]
    .filter(
      (ip) => ip.startsWith(prefix) && !ip.endsWith('.1') && !all.some(({ status }) => status.podIP === ip),
    )
    .map((ip) => `a rule for ${ip}`)
}

/** The cgroups of the machine. With cgroup v1, only those of one controller. */
function cgroupsOf(observer: LifeObserver): readonly string[] {
  const { platform, root } = observer.machine
  const isV2 = platform.files.exists(`${root}/sys/fs/cgroup/cgroup.controllers`)
  const walk = (directory: string): readonly string[] =>
    pathsIn(observer, directory)
      .filter((path) => platform.files.stat(root + path)?.type === 'directory')
      .flatMap((path) => [path, ...walk(path)])
  return walk(`/sys/fs/cgroup${isV2 ? '' : '/pids'}/skedia/${observer.cluster.id}`)
}

function pathsIn({ machine: { platform, root } }: LifeObserver, directory: string): readonly string[] {
  const names = unlessGone(() => platform.files.list(root + directory)) ?? []
  return names.map((name) => `${directory}/${name}`)
}

/** Undefined if the file is gone, because the kubelet can remove a cgroup at any moment. */
function unlessGone<T>(read: () => T): T | undefined {
  try {
    return read()
  } catch (error) {
    if (error instanceof FilesError && /ENOENT|ENODEV/.test(error.code)) return undefined
    throw error
  }
}

function nameOf(path: string): string {
  return path.slice(path.lastIndexOf('/') + 1)
}
