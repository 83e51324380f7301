/**
 * Release 0.1.0 stored some kinds without acting on them. The first start of a newer release lists those
 * objects, because an unreachable webhook or an exhausted quota now rejects requests.
 */
import { isArray, valueAt } from '../../lib/api/meta/json.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import type { TlsIdentity } from '../../lib/platform/network.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import type { ClusterFile } from '../definition/cluster-file.ts'
import { endpointOf } from '../definition/configuration.ts'
import { fetchText } from '../../lib/platform/connections/http-text.ts'
import { deadlinesMs } from '../../lib/platform/timeouts/liveness.ts'

/** The release that stored these kinds without effect. */
const ignoringRelease = '0.1.0'
const timeoutMs = 5_000
const namesMax = 3

const kinds = [
  '/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations',
  '/apis/admissionregistration.k8s.io/v1/mutatingwebhookconfigurations',
  '/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicybindings',
  '/api/v1/resourcequotas',
  '/apis/networking.k8s.io/v1/networkpolicies',
  '/apis/batch/v1/cronjobs',
  '/apis/autoscaling/v2/horizontalpodautoscalers',
  '/api/v1/replicationcontrollers',
  '/api/v1/persistentvolumeclaims',
  '/apis/apiextensions.k8s.io/v1/customresourcedefinitions',
  '/apis/apiregistration.k8s.io/v1/apiservices',
  '/apis/networking.k8s.io/v1/servicecidrs?fieldSelector=metadata.name!=kubernetes',
] as const

/** Undefined if no such objects exist. Never throws. */
export async function upgradeNotice(
  platform: Pick<Platform, 'clock' | 'network'>,
  { cluster, before }: { readonly cluster: ClusterFile; readonly before: ClusterFile | undefined },
  adminTls: TlsIdentity,
): Promise<string | undefined> {
  if (before?.skediaVersion !== ignoringRelease) return undefined
  const client = platform.network.httpClient({ tls: adminTls, connectTimeoutMs: deadlinesMs.request })
  const request = (path: string) => ({ method: 'GET', url: `${endpointOf(cluster)}${path}`, timeoutMs })
  try {
    const responses = await Promise.all(
      kinds.map(async (path) => described(path, (await fetchText(platform, client, request(path))).text)),
    )
    const found = responses.filter((response) => response !== undefined)
    if (found.length === 0) return undefined
    return `release ${ignoringRelease} ignored these objects; they take effect now: ${found.join(', ')}`
  } catch (error) {
    return `cannot list the objects that release ${ignoringRelease} ignored: ${messageOf(error)}`
  } finally {
    client.close()
  }
}

/** `2 cronjobs (default/a, default/b)`. */
export function described(path: string, listText: string): string | undefined {
  const items = valueAt(JSON.parse(listText), ['items'])
  if (!isArray(items) || items.length === 0) return undefined
  const names = items.slice(0, namesMax).map((item) => {
    const namespace = valueAt(item, ['metadata', 'namespace'])
    const name = String(valueAt(item, ['metadata', 'name']))
    return typeof namespace === 'string' ? `${namespace}/${name}` : name
  })
  const more = items.length > namesMax ? ', …' : ''
  return `${items.length} ${path.replace(/^.*\/|\?.*$/g, '')} (${names.join(', ')}${more})`
}
