/**
 * The gRPC Election service. Each named election has one leader, which can publish a value (`proclaim`) for
 * others to watch (`observe`). Source: etcd `v3election/election.go`, `concurrency/election.go`.
 */
import type { GrpcServerCall } from '../../../lib/platform/grpc.ts'
import { prefixEnd } from '../../client/store-client.ts'
import {
  CampaignRequest,
  CampaignResponse,
  type LeaderKey,
  LeaderRequest,
  LeaderResponse,
  ProclaimRequest,
  ResignRequest,
} from '../../etcd-protocol/concurrency.ts'
import { HeaderOnly } from '../../etcd-protocol/header.ts'
import type { Read } from '../../../lib/platform/encoding/protobuf/message.ts'
import { isTombstone, recordFields, recordKey, recordValue, decodeKeyValue } from '../../mvcc/record.ts'
import { type CallHandler, type EtcdContext, type GrpcReply, unary } from './calls.ts'
import { EtcdRefusal, unknownError } from './errors.ts'
import { cleanUp, createRevisionOf, prefixOf, Recipe, sessionKey } from './recipe.ts'
import { runRecipe } from './run-recipe.ts'

const missingLeader = unknownError('"leader" field must be provided')
const notElected = unknownError('election: not leader')
const noLeaderYet = unknownError('election: no leader')
/** An observe stream pauses while more than this is unsent. */
const highWaterBytes = 256 * 1024

export function electionMethods(context: EtcdContext): Readonly<Record<string, CallHandler>> {
  const { replies } = context
  const headerOnly = (revision: number) => HeaderOnly.encode({ header: replies.header(revision) })
  return {
    Campaign: unary(context, (message, reply) => runRecipe(reply, () => campaign(context, message, reply))),
    Proclaim: unary(context, (message, reply) =>
      runRecipe(reply, async () => {
        const { leader, value } = ProclaimRequest.decode(message)
        if (!leader) throw new EtcdRefusal(missingLeader)
        const recipe = new Recipe(context, reply)
        await recipe.session(leader.lease)
        return headerOnly(await proclaim(recipe, leader, value))
      }),
    ),
    Leader: unary(context, (message, reply) =>
      runRecipe(reply, async () => {
        const { name } = LeaderRequest.decode(message)
        const { record, revision } = await new Recipe(context, reply).oldest(prefixOf(name))
        if (record === undefined) throw new EtcdRefusal(noLeaderYet)
        return LeaderResponse.encode({ header: replies.header(revision), kv: decodeKeyValue(record) })
      }),
    ),
    Observe: unary(context, (message, reply) =>
      runRecipe(reply, () => observe(context, LeaderRequest.decode(message).name, reply)),
    ),
    Resign: unary(context, (message, reply) =>
      runRecipe(reply, async () => {
        const { leader } = ResignRequest.decode(message)
        if (!leader) throw new EtcdRefusal(missingLeader)
        return headerOnly(await resign(new Recipe(context, reply), leader))
      }),
    ),
  }
}

type Key = Pick<Read<typeof LeaderKey>, 'key' | 'rev' | 'lease'>

/** @returns the revision. @throws EtcdRefusal when the key is no longer the leader's */
async function proclaim(recipe: Recipe, { key, rev, lease }: Key, value: Uint8Array): Promise<number> {
  const { succeeded, revision } = await recipe.txn({
    compare: [{ key, operator: '=', target: 'create', value: rev }],
    success: [{ type: 'put', key, value, lease }],
    failure: [],
  })
  if (!succeeded) throw new EtcdRefusal(notElected)
  return revision
}

/** Gives up leadership, or leaves the queue of candidates. @returns the revision */
async function resign(recipe: Recipe, { key, rev }: Pick<Key, 'key' | 'rev'>): Promise<number> {
  const { revision } = await recipe.txn({
    compare: [{ key, operator: '=', target: 'create', value: rev }],
    success: [{ type: 'delete', key }],
    failure: [],
  })
  return revision
}

async function campaign(context: EtcdContext, message: Uint8Array, reply: GrpcReply): Promise<Uint8Array> {
  const { name, value, lease: given } = CampaignRequest.decode(message)
  const recipe = new Recipe(context, reply)
  const lease = await recipe.session(given)
  const prefix = prefixOf(name)
  const key = sessionKey(prefix, lease)
  const entered = await recipe.txn({
    compare: [{ key, operator: '=', target: 'create', value: 0 }],
    success: [{ type: 'put', key, value, lease }],
    failure: [{ type: 'range', key }],
  })
  const [found] = entered.results
  const own = found?.type === 'range' ? found.records[0] : undefined
  const leader = { key, lease, rev: own === undefined ? entered.revision : createRevisionOf(own) }
  try {
    const isOther = own !== undefined && Buffer.compare(recordValue(own), value) !== 0
    if (isOther) await proclaim(recipe, leader, value)
    await recipe.untilOldest(prefix, leader.rev)
  } catch (error) {
    await cleanUp(() => resign(recipe, leader))
    throw error
  }
  const header = context.replies.header(entered.revision)
  return CampaignResponse.encode({ header, leader: { name, ...leader } })
}

/** Streams the current leader and its proclamations. Short-lived leaders may be skipped. */
async function observe(context: EtcdContext, name: Uint8Array, reply: GrpcReply): Promise<undefined> {
  const { call } = reply
  const recipe = new Recipe(context, reply)
  const prefix = prefixOf(name)
  const report = (record: Uint8Array, revision: number) =>
    call.send(LeaderResponse.encode({ header: context.replies.header(revision), kv: decodeKeyValue(record) }))
  for (;;) {
    let { record, revision } = await recipe.oldest(prefix)
    if (record === undefined) {
      const watch = { key: prefix, rangeEnd: prefixEnd(prefix), startRevision: revision + 1 }
      record = (await recipe.untilEvent(watch, (event) => !isTombstone(event.record))).record
      revision = recordFields(record).modRevision
    }
    report(record, revision)
    const key = recordKey(record)
    for (let isLeading = true; isLeading;) {
      if (call.bufferedBytes() > highWaterBytes) await drained(call)
      const next = await recipe.untilEvent({ key, startRevision: revision + 1 }, () => true)
      revision = recordFields(next.record).modRevision
      isLeading = !isTombstone(next.record)
      if (isLeading) report(next.record, revision)
    }
  }
}

function drained(call: GrpcServerCall): Promise<void> {
  return new Promise((resolve) => {
    call.onDrain = resolve
  })
}
