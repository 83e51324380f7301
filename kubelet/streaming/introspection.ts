/** The kubelet's read-only debugging endpoints: `/configz`, `/runningpods/` and `/logs/`. */
import { canonicalPath } from '../../lib/platform/host/canonical-path.ts'
import type { Files } from '../../lib/platform/files.ts'
import type { HttpResponse } from '../../lib/platform/network.ts'
import { parseThresholds, thresholdsDefault } from '../eviction/thresholds.ts'
import type { KubeletConfig } from '../kubelet-config.ts'
import type { ContainerRecord } from '../runtime/oci-runtime.ts'

const chunkBytes = 256 * 1024

/** The settings in effect, under their KubeletConfiguration names. */
export function configz(config: KubeletConfig): object {
  const thresholds = parseThresholds(config.evictionHard ?? thresholdsDefault)
  return {
    kubeletconfig: {
      address: config.address,
      port: config.port,
      authentication: { anonymous: { enabled: false }, webhook: { enabled: true } },
      authorization: { mode: 'Webhook' },
      allowedUnsafeSysctls: config.allowedUnsafeSysctls,
      cgroupDriver: 'cgroupfs',
      clusterDNS: config.clusterDns,
      clusterDomain: config.clusterDomain,
      cpuCFSQuotaPeriod: config.cpuPeriodUs && `${config.cpuPeriodUs / 1000}ms`,
      crashLoopBackOff: config.restartDelayMsMax && {
        maxContainerRestartPeriod: `${config.restartDelayMsMax / 1000}s`,
      },
      evictionHard: Object.fromEntries(thresholds.map(({ signal, text }) => [signal, text])),
      maxPods: config.maxPods ?? 110,
      podCIDR: config.podCidr,
      podPidsLimit: config.podPidsLimit ?? -1,
      registerWithTaints: config.registerWithTaints,
      staticPodPath: config.podManifestPath,
    },
  }
}

/** Skeleton pods built from the runtime's running containers, regardless of what the apiserver says. */
export function runningPods(records: readonly ContainerRecord[]): readonly object[] {
  const running = records.filter(({ state }) => state === 'running')
  return Array.from(new Map(running.map((record) => [record.podUid, record])), ([uid, pod]) => {
    const own = running.filter(({ podUid }) => podUid === uid)
    const containers = own.map(({ containerName, image }) => ({ name: containerName, image }))
    return { metadata: { name: pod.podName, namespace: pod.podNamespace, uid }, spec: { containers } }
  })
}

/**
 * Serves `/logs/pods/…`; undefined if there is no such file. Upstream serves all of /var/log, but here that
 * belongs to the user's machine and not to the node.
 */
export function nodeLogs(
  files: Files,
  rootDir: string,
  [top = '', ...rest]: readonly string[],
): HttpResponse | undefined {
  if (top === '') return listing(['pods/'])
  const root = canonicalPath(files, `${rootDir}/logs`)
  const path = canonicalPath(files, [root, ...rest].join('/'))
  if (top !== 'pods' || !`${path}/`.startsWith(`${root}/`) || !files.exists(path)) return undefined
  const isDirectory = (entry: string): boolean => files.stat(entry)?.type === 'directory'
  if (isDirectory(path))
    return listing(
      files.list(path).map((name) => encodeURIComponent(name) + (isDirectory(`${path}/${name}`) ? '/' : '')),
    )
  if (files.stat(path)?.type !== 'file') return undefined
  let position = 0
  const read = async (): Promise<Uint8Array | undefined> => {
    const bytes = files.readBytes(path, { position, length: chunkBytes })
    position += bytes.length
    return bytes.length > 0 ? bytes : undefined
  }
  return { status: 200, headers: { 'content-type': 'text/plain' }, body: { read, cancel: () => {} } }
}

function listing(names: readonly string[]): HttpResponse {
  const links = names.map((name) => `<a href="${name}">${name}</a>\n`).join('')
  return {
    status: 200,
    headers: { 'content-type': 'text/html; charset=utf-8' },
    body: `<pre>\n${links}</pre>\n`,
  }
}
