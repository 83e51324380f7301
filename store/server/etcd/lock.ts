/**
 * The gRPC Lock service: named mutexes tied to a session's lease. Source: etcd `v3lock/lock.go`,
 * `concurrency/mutex.go`.
 */
import { LockRequest, LockResponse, UnlockRequest } from '../../etcd-protocol/concurrency.ts'
import { HeaderOnly } from '../../etcd-protocol/header.ts'
import { type CallHandler, type EtcdContext, type GrpcReply, unary } from './calls.ts'
import { EtcdRefusal, unknownError } from './errors.ts'
import { cleanUp, createRevisionOf, prefixOf, Recipe, sessionKey } from './recipe.ts'
import { runRecipe } from './run-recipe.ts'

const noValue = new Uint8Array(0)

export function lockMethods(context: EtcdContext): Readonly<Record<string, CallHandler>> {
  return {
    Lock: unary(context, (message, reply) => runRecipe(reply, () => lock(context, message, reply))),
    Unlock: unary(context, (message, reply) => {
      const { key } = UnlockRequest.decode(message)
      const recipe = new Recipe(context, reply)
      runRecipe(reply, async () => {
        const { revision } = await remove(recipe, key)
        return HeaderOnly.encode({ header: context.replies.header(revision) })
      })
    }),
  }
}

function remove(recipe: Recipe, key: Uint8Array) {
  return recipe.txn({ compare: [], success: [{ type: 'delete', key }], failure: [] })
}

async function lock(context: EtcdContext, message: Uint8Array, reply: GrpcReply): Promise<Uint8Array> {
  const request = LockRequest.decode(message)
  const recipe = new Recipe(context, reply)
  const lease = await recipe.session(request.lease)
  const prefix = prefixOf(request.name)
  const key = sessionKey(prefix, lease)
  const entered = await recipe.txn({
    compare: [{ key, operator: '=', target: 'create', value: 0 }],
    success: [{ type: 'put', key, value: noValue, lease }],
    failure: [{ type: 'range', key }],
  })
  const [found] = entered.results
  const own = found?.type === 'range' ? found.records[0] : undefined
  const createRevision = own === undefined ? entered.revision : createRevisionOf(own)
  try {
    const revision = await recipe.untilOldest(prefix, createRevision)
    await checkHeld(recipe, key, createRevision)
    return LockResponse.encode({ header: context.replies.header(revision), key })
  } catch (error) {
    // Delete the key so that it does not block later waiters.
    await cleanUp(() => remove(recipe, key))
    throw error
  }
}

/** Verifies that the session did not expire while waiting for the lock. */
async function checkHeld(recipe: Recipe, key: Uint8Array, createRevision: number): Promise<void> {
  const [record] = (await recipe.range({ key })).records
  if (record === undefined || createRevisionOf(record) !== createRevision) {
    throw new EtcdRefusal(unknownError('mutex: session is expired'))
  }
}
