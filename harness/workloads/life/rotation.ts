/**
 * The event `rotateClusterKeys`, and its own oracle: the old certificate and the old token are refused
 * afterwards.
 */
import { tokenReviews } from '../../../lib/api/authentication/token-review.ts'
import { nodes } from '../../../lib/api/core/node.ts'
import { clusterIdentity } from '../../../cluster/state/pki/identities.ts'
import type { FaultEffect } from '../../../lib/faults/fault.ts'
import type { Undo } from '../../../lib/faults/target.ts'
import { messageOf } from '../../../lib/platform/assert.ts'
import { differs, LifeViolation, type LifeObserver } from './observer.ts'
import { survivor, tokenPath } from './workload.ts'

const oracle = 'nothing left over'

/** Rotates the keys. Resolves with the check, which must run once `status` shows ✓ again. */
export async function rotateClusterKeys(
  observer: LifeObserver,
  { by, steps }: FaultEffect<'rotate'>,
): Promise<Undo> {
  const { machine } = observer
  const { files } = machine.platform
  const identity = () => clusterIdentity(files, machine.root + machine.dir, 'admin')
  const old = { identity: identity(), token: '' }
  await observer.eventually('no difference', 'a token', async () => {
    old.token = await (await observer.shell(survivor)).read(tokenPath)
  })
  let hasEnded = false
  const command = machine.skedia('rotate').finally(() => (hasEnded = true))
  const stepsDone = (): number => {
    const { entries }: { entries: readonly { completed: readonly string[] }[] } = JSON.parse(
      files.readText(`${machine.root}${machine.dir}/operations.json`),
    )
    return entries[0]?.completed.length ?? 0
  }
  if (by !== 'nothing') {
    await observer.eventually(
      'the advice works',
      `step ${steps}`,
      async () => !hasEnded && stepsDone() < steps && 'it has not come',
      480_000,
      20,
    )
    await (by === 'kill' ? machine.signal('supervisor', 'SIGKILL') : machine.reboot({ losesUnsynced: true }))
  }
  const { isOk, advice } = await command
  if (by === 'nothing' && !isOk)
    throw new LifeViolation('the advice works', `skedia rotate failed: ${JSON.stringify(advice)}`)
  return () =>
    observer.eventually(
      oracle,
      'the refusal of the old credentials',
      async () => {
        const { certificateAuthority } = identity()
        const listing = machine
          .api({ ...old.identity, certificateAuthority })
          .resource(nodes)
          .list()
        const refusal = await listing.then(() => 'none', messageOf)
        const review = {
          apiVersion: 'authentication.k8s.io/v1',
          kind: 'TokenReview',
          spec: { token: old.token },
        } as const
        const { status } = await observer.all(tokenReviews).create({ ...review, metadata: {} })
        const podCa = await (await observer.shell(survivor)).read(tokenPath.replace(/token$/, 'ca.crt'))
        const trustsNewCa = podCa.includes(certificateAuthority.trim())
        return differs(
          [refusal.split(':')[0], status?.authenticated ?? false, trustsNewCa],
          ['Unauthorized', false, true],
        )
      },
      360_000,
    )
}
