/**
 * Finds out whether a broken webhook or policy keeps pods from being created, by creating one as a dry run.
 * Only `skedia status` does that, because the request reaches the user's webhooks. A denial is a decision,
 * and not a problem.
 */
import { stretched } from '../../platform/slowdown.ts'
import { DeadlineExceeded } from '../../platform/clock.ts'
import { fetchText } from '../../platform/http-text.ts'
import { deadlinesMs } from '../../platform/liveness.ts'
import { NetworkError } from '../../platform/network.ts'
import type { Platform } from '../../platform/platform.ts'
import { isWorker } from '../definition/cluster-file.ts'
import { endpointOf } from '../definition/configuration.ts'
import type { FoundCluster } from '../directory/location.ts'
import type { Problem } from '../../component/problem.ts'
import { clusterIdentity } from '../pki/identities.ts'
import type { ClusterStatus } from './cluster-status.ts'

type Request = (method: string, path: string, body?: object) => Promise<string>

interface Listed {
  readonly items?: readonly {
    readonly metadata: { readonly name: string }
    readonly webhooks?: readonly { readonly name: string }[]
  }[]
}

const probePod = {
  metadata: { generateName: 'skedia-status-' },
  spec: { containers: [{ name: 'main', image: 'skedia.local/web:1' }] },
}
/** With these, the request would fail or be slow for another reason. */
const otherCauses =
  /^(no-quorum|no-apiserver|cpu-shortage|apiserver-overloaded|certificate-invalid|operation-)/
const configurations = ['mutatingwebhookconfiguration', 'validatingwebhookconfiguration'] as const

/** Puts the problem first, because it can also be why no controller leads. */
export async function withAdmissionProblem(
  platform: Platform,
  found: FoundCluster,
  status: ClusterStatus,
): Promise<ClusterStatus> {
  if (isWorker(found.cluster) || status.problems.some(({ code }) => otherCauses.test(code))) return status
  const tls = clusterIdentity(platform.files, found.dir, 'admin')
  const client = platform.network.httpClient({ tls, connectTimeoutMs: deadlinesMs.handshake })
  const request: Request = async (method, path, body) => {
    const content = body && { body: JSON.stringify(body), headers: { 'content-type': 'application/json' } }
    const call = { method, url: endpointOf(found.cluster) + path, timeoutMs: deadlinesMs.stall, ...content }
    return (await fetchText({ clock: stretched(platform.clock) }, client, call)).text
  }
  try {
    return { ...status, problems: [...(await findProblem(request)), ...status.problems] }
  } catch (error) {
    // The other problems cover an API that does not respond at all.
    if (error instanceof NetworkError || error instanceof DeadlineExceeded) return status
    throw error
  } finally {
    client.close()
  }
}

async function findProblem(request: Request): Promise<readonly Problem[]> {
  const problem = (cause: string, command: string, why: string): readonly Problem[] => [
    {
      code: 'admission-broken',
      severity: 'error',
      message: `no pod can be created: ${cause}`,
      fixes: [{ command, why }],
    },
  ]
  const response = await request('POST', '/api/v1/namespaces/default/pods?dryRun=All', probePod).catch(
    (error: unknown) => {
      if (error instanceof DeadlineExceeded) return undefined
      throw error
    },
  )
  const { message = '' }: { readonly message?: string } = response?.startsWith('{')
    ? JSON.parse(response)
    : {}
  const [, subject, binding] =
    /(ValidatingAdmissionPolicy|policy) '[^']*' with binding '([^']*)' denied request: .*(resulted in error|compilation|failed to configure)/.exec(
      message,
    ) ?? []
  if (binding !== undefined) {
    const kind = `${subject === 'policy' ? 'mutating' : 'validating'}admissionpolicybinding`
    return problem(
      message.replace(/^.*? is forbidden: /, ''),
      `kubectl delete ${kind} ${binding}`,
      'unless you correct the policy',
    )
  }
  const webhook = /failed calling webhook "([^"]*)"/.exec(message)?.[1]
  if (webhook === undefined && response !== undefined) return []
  for (const kind of configurations) {
    const { items = [] }: Listed = JSON.parse(
      await request('GET', `/apis/admissionregistration.k8s.io/v1/${kind}s`),
    )
    if (response === undefined && items.length > 0)
      return problem(
        'a webhook does not respond in time',
        `kubectl get ${configurations.join(',')}`,
        'check the pods behind each of them',
      )
    const owner = items.find(({ webhooks }) => webhooks?.some(({ name }) => name === webhook))
    if (owner)
      return problem(
        message.replace('Internal error occurred: ', ''),
        `kubectl delete ${kind} ${owner.metadata.name}`,
        'unless its pods are about to start',
      )
  }
  return []
}
