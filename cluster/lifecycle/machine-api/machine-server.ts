/**
 * The API that a control-plane machine serves to other machines: JSON over TLS, always by POST.
 *
 *     route            caller                     response
 *     /discover        anyone                     the CA certificate, to compare with a token's pin
 *     /join            holder of a join token     JoinGrant
 *     /heartbeat       any machine                HeartbeatResponse
 *     /certificates    any machine                certificates for its own node
 *     /registry        control-plane machines     {}, once this machine has adopted it or has left
 *     /rotation        control-plane machines     the new keys of the rotation with that id, if it has them
 *     /act, /operate   control-plane machines     as on the control port
 */
import { hostRecords } from '../../observer/election-records.ts'
import { valueAt } from '../../../lib/api/meta/json.ts'
import { messageOf } from '../../../lib/platform/assert.ts'
import { formatAddress, type HttpRequest, type HttpResponse } from '../../../lib/platform/network.ts'
import type { Component } from '../../../lib/platform/platform.ts'
import { CliError, errorObject } from '../../../lib/component/cli-error.ts'
import type { MachineRecord, MachineRegistry } from '../../definition/cluster-file.ts'
import { machineApiPort } from '../../definition/cluster-plan.ts'
import { nodeNameProblem } from '../../definition/node-identity.ts'
import { ManagedCluster } from '../../operations/managed-cluster.ts'
import { renewingIdentity } from '../../state/pki/identities.ts'
import { readRotation } from '../../state/pki/rotation-file.ts'
import { parseAct, readJson } from '../../supervisor/control-requests.ts'
import { runFaultCommand } from '../../supervisor/fault-commands.ts'
import { version } from '../../version.ts'
import { type JoinDiscovery, grantFor, issueWorkerCertificates, type JoinGrant } from './join-grant.ts'
import { tokenRecordOf, requireUnrevoked, verifyJoinToken } from '../../machines/join-token.ts'
import { hexDigestOf, hasSecret, withMachine } from '../../definition/machine-list.ts'
import { type MachineHeartbeatResponse, MachineAgent } from './machine-agent.ts'
import { isMachineAddress } from '../../machines/machine-options.ts'
import type { MachineReport } from '../../machines/reports.ts'
import { jsonResponse } from '../../../lib/platform/connections/http-responses.ts'

const admissionTimeoutMs = 30_000

/** Creates the agent and, on a control-plane machine, the API. @throws CliError */
export async function startMachineServices(
  managed: ManagedCluster,
  self: MachineRecord,
): Promise<Component & Pick<MachineAgent, 'startHeartbeats'>> {
  const { platform, cluster, dir } = managed
  const agent = new MachineAgent(managed)
  await agent.greet().catch(async (error: unknown) => {
    await agent.close()
    throw error
  })
  if (self.role === 'worker') return agent
  const address = { host: self.address, port: machineApiPort(cluster.basePort) }
  const listener = await platform.network
    .listenHttp({
      address,
      tls: renewingIdentity(platform, dir, 'machine-api', 'store-ca'),
      handler: {
        request: (request) =>
          route(managed, agent, request).then((body) => jsonResponse(200, body), errorResponse),
      },
    })
    .catch(async (cause: unknown) => {
      await agent.close()
      throw new CliError({
        code: 'E_PORT_IN_USE',
        message: `cannot listen on ${formatAddress(address)}`,
        found: messageOf(cause),
        cause,
      })
    })
  return {
    startHeartbeats: () => agent.startHeartbeats(),
    close: async () => {
      await listener.close()
      await agent.close()
    },
  }
}

async function route(managed: ManagedCluster, agent: MachineAgent, request: HttpRequest): Promise<unknown> {
  const { platform, paths } = managed
  const credential = (request.headers['authorization'] ?? '').replace(/^Bearer /, '')
  const body = await readJson(request)
  if (request.url === '/discover')
    return {
      certificate: platform.files.readText(`${paths.pki}/store-ca.crt`),
      clientAddress: request.remote.host,
      createdAt: managed.cluster.createdAt,
    } satisfies JoinDiscovery
  if (managed.cluster.isRemoved) throw new Error('it has been removed from the cluster')
  if (request.url === '/join') return admit(managed, agent, credential, body)

  const { registry } = managed.cluster
  const digest = hexDigestOf(platform.crypto, credential)
  // A machine that was removed and admitted again keeps its old identity until it has installed its new
  // grant. Comparing `sinceVersion` too tells the two identities apart.
  const since = valueAt(body, ['sinceVersion'])
  const caller = registry?.machines.find(
    (one) => hasSecret(one, digest) && (since ?? one.sinceVersion) === one.sinceVersion,
  )
  const isCallerBehind = Number(valueAt(body, ['registryVersion'])) < (registry?.version ?? 0)
  // A caller with a newer registry may have joined through another machine a moment ago.
  if (caller === undefined)
    throw new CliError({
      code: isCallerBehind ? 'E_MEMBER_REMOVED' : 'E_PERMISSION',
      message: 'the caller is not a machine of this cluster',
    })
  if (request.url === '/certificates') return issueWorkerCertificates(managed, caller)
  if (request.url === '/heartbeat') {
    agent.reports.receive(caller, body as MachineReport) // unsafe: `receive` rebuilds a worker's report
    const address = String(valueAt(body, ['address']))
    agent.noteContact({ ...caller, address: isMachineAddress(address) ? address : caller.address })
    return {
      report: agent.report(),
      registry: isCallerBehind ? registry : undefined,
    } satisfies MachineHeartbeatResponse
  }
  if (caller.role === 'control-plane' && request.url === '/registry') {
    await agent.adopt(valueAt(body, ['registry']) as MachineRegistry) // unsafe: as in its heartbeat responses
    return {}
  }
  if (caller.role === 'control-plane' && request.url === '/rotation') {
    const rotation = readRotation(platform.files, managed.dir)
    return rotation?.id === valueAt(body, ['id']) ? (rotation?.roots ?? []) : []
  }
  if (caller.role === 'control-plane' && request.url === '/elections') {
    const host = { dir: managed.dir, name: `supervisor ${managed.cluster.machine?.number}` }
    return hostRecords(platform.files, host, valueAt(body, ['version']))
  }
  if (caller.role === 'control-plane' && request.url === '/operate')
    return (await import('../../operations/operations.ts')).runRequest(managed, body)
  if (caller.role === 'control-plane' && request.url === '/act') {
    const { action, target } = parseAct(body)
    return runFaultCommand(managed.supervisor, action, target)
  }
  throw new CliError({ code: 'E_PERMISSION', message: `a ${caller.role} machine cannot call ${request.url}` })
}

/** The role comes from the verified token, never from the request. */
async function admit(
  managed: ManagedCluster,
  agent: MachineAgent,
  token: string,
  body: unknown,
): Promise<JoinGrant> {
  const role = verifyJoinToken(managed.platform, managed, token)
  const field = (name: string) => String(valueAt(body, [name]))
  const address = field('address')
  const secretDigest = field('secretDigest')
  const nodeName = valueAt(body, ['nodeName']) === undefined ? undefined : field('nodeName')
  if (
    !isMachineAddress(address) ||
    !/^[0-9a-f]{64}$/.test(secretDigest) ||
    (nodeName && nodeNameProblem(nodeName))
  )
    throw new Error('the join request is malformed')
  if (field('version') !== version)
    throw new Error(`this machine runs Skedia ${version}; install that release on the new one`)
  await agent.changeRegistry((registry) => {
    requireUnrevoked(registry, tokenRecordOf(managed.platform.crypto, token))
    return withMachine(registry, { role, address, secretDigest, nodeName }, valueAt(body, ['formerNumber']))
  }, admissionTimeoutMs)
  const machine = managed.cluster.registry?.machines.find(
    (one) => hasSecret(one, secretDigest) && one.role === role,
  )
  if (machine === undefined) throw new Error('the list of machines changed during the join; try again')
  managed.note(`admitted ${address} as a ${role} machine`)
  return grantFor(managed.platform.files, managed, machine)
}

function errorResponse(error: unknown): HttpResponse {
  const shown =
    error instanceof CliError
      ? error
      : new CliError({
          code: 'E_JOIN',
          message: 'the control-plane machine refused the request',
          found: messageOf(error),
          fixes: [{ command: 'skedia status', why: 'on that machine; then repeat the command' }],
        })
  return jsonResponse(shown.code === 'E_PERMISSION' ? 403 : 409, errorObject(shown))
}
