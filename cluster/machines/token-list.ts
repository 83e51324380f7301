/**
 * Creates, lists and revokes join tokens. These calls go to the store directly, from any control-plane
 * machine.
 */
import type { Platform } from '../../lib/platform/platform.ts'
import { StoreError } from '../../store/client/index.ts'
import {
  type MachineRole,
  type MachineRegistry,
  type TokenRecord,
  toClusterFile,
} from '../definition/cluster-file.ts'
import type { FoundCluster } from '../state/directory/location.ts'
import { openStoreOf } from '../state/store/open-store.ts'
import { CliError } from '../../lib/component/cli-error.ts'
import { createJoinToken, joinCommand, tokenRecordOf, withTokens } from './join-token.ts'
import { removedError, updateRegistry } from '../definition/machine-list.ts'

export interface IssuedToken {
  /** `skedia join …` */
  readonly command: string
  /** Without a quorum the token is not recorded. It is still valid, and can be revoked by its text. */
  readonly isListed: boolean
}

export async function issueToken(
  platform: Platform,
  found: FoundCluster,
  {
    role,
    ttlMs,
    isRunning,
  }: { readonly role: MachineRole; readonly ttlMs: number; readonly isRunning: boolean },
): Promise<IssuedToken> {
  const { cluster, dir } = requireMachines(found)
  let token = createJoinToken(platform, found, role, ttlMs)
  const record = (registry: MachineRegistry): MachineRegistry => {
    token = createJoinToken(platform, { cluster: toClusterFile({ ...cluster, registry }), dir }, role, ttlMs)
    return withTokens(registry, [tokenRecordOf(platform.crypto, token)], platform.clock.wallMs())
  }
  const isListed = isRunning && (await change(platform, found, record).then(Boolean, () => false))
  return { command: joinCommand(cluster, token), isListed }
}

/** The join tokens that have not expired. @throws CliError */
export async function listTokens(platform: Platform, found: FoundCluster): Promise<readonly TokenRecord[]> {
  const { tokens = [] } = await change(platform, requireMachines(found), (registry) => registry)
  return tokens.filter(({ expiresMs }) => expiresMs > platform.clock.wallMs())
}

/** `target` is a token or its id. Returns the id. @throws CliError */
export async function revokeToken(platform: Platform, found: FoundCluster, target: string): Promise<string> {
  const given = target.includes('.') ? tokenRecordOf(platform.crypto, target) : undefined
  await change(platform, requireMachines(found), (registry) => {
    const record = given ?? registry.tokens?.find(({ id }) => id === target)
    if (record) return withTokens(registry, [{ ...record, isRevoked: true }], platform.clock.wallMs())
    throw new CliError({
      code: 'E_JOIN',
      message: `there is no token ${target}`,
      fixes: [{ command: 'skedia token list' }],
    })
  })
  return given?.id ?? target
}

async function change(
  platform: Platform,
  found: FoundCluster,
  apply: (registry: MachineRegistry) => MachineRegistry,
): Promise<MachineRegistry> {
  const store = openStoreOf(platform, found)
  try {
    return await updateRegistry(platform.crypto, store, found.cluster, { change: apply })
  } catch (cause) {
    if (!(cause instanceof StoreError)) throw cause
    const fixes = [{ command: 'skedia status' }]
    throw new CliError({
      code: 'E_NO_QUORUM',
      message: 'cannot reach the store',
      found: cause.message,
      fixes,
      cause,
    })
  } finally {
    await store.close()
  }
}

function requireMachines(found: FoundCluster): FoundCluster {
  if (found.cluster.isRemoved) throw removedError(found.cluster)
  if (found.cluster.machine) return found
  throw new CliError({
    code: 'E_JOIN',
    message: 'this cluster does not accept other machines',
    fixes: [{ command: 'skedia up --advertise-address IP' }],
  })
}
