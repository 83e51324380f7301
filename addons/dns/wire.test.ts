import { type Answer, decode, encode } from 'dns-packet'
import t from 'tap'
import { isReplyTo, queryFor, readQuery, replySizeMax, writeQuery, writeReply } from './message.ts'
import { withReducedTtls, truncatedTo, lifetimeSeconds } from './wire.ts'

const name = 'db.default.svc.cluster.local'
const many = Array.from(
  { length: 80 },
  (_, index): Answer => ({ type: 'A', name, ttl: 30, data: `10.0.0.${index}` }),
)

function plainQuery(text = name) {
  const query = readQuery(
    encode({ type: 'query', id: 5, flags: 0x100, questions: [{ type: 'A', name: text }] }),
  )
  if (query === undefined || typeof query === 'string') throw new Error(`no query: ${query}`)
  return query
}

void t.test('an oversized response keeps the answers that fit and sets the TC bit', async (t) => {
  const query = plainQuery()
  const bytes = writeReply(
    query,
    { code: 'NOERROR', isAuthoritative: true, answers: many },
    replySizeMax(query, 'udp'),
  )
  const reply = decode(Buffer.from(bytes))
  t.ok(bytes.length <= 512)
  t.equal(reply.flag_tc, true)
  t.equal(reply.answers?.length, 29, 'names are compressed')
  const whole = decode(
    Buffer.from(
      writeReply(
        query,
        { code: 'NOERROR', isAuthoritative: true, answers: many },
        replySizeMax(query, 'tcp'),
      ),
    ),
  )
  t.same([whole.answers?.length, whole.flag_tc], [80, false])
})

void t.test('additional records are dropped without the TC bit, but the OPT record stays', async (t) => {
  const query = queryFor(name, 'A')
  const answers = many.slice(0, 2)
  const reply = writeReply(query, { code: 'NOERROR', isAuthoritative: true, answers, additionals: many }, 512)
  const { flag_tc, additionals } = decode(Buffer.from(reply))
  t.same([flag_tc, additionals?.map(({ type }) => type)], [false, ['OPT']])
})

void t.test('cached TTLs decrease, and the SOA record sets the negative TTL', async (t) => {
  const query = plainQuery()
  const yes = writeReply(query, { code: 'NOERROR', isAuthoritative: false, answers: many.slice(0, 1) }, 512)
  t.equal(lifetimeSeconds(yes), 30)
  t.equal(lifetimeSeconds(withReducedTtls(yes, 12)), 18)
  t.equal(lifetimeSeconds(withReducedTtls(yes, 99)), 0)
  const soa: Answer = {
    type: 'SOA',
    name: 'org',
    ttl: 900,
    data: { mname: 'a', rname: 'b', serial: 1, refresh: 1, retry: 1, expire: 1, minimum: 60 },
  }
  const no = writeReply(query, { code: 'NXDOMAIN', isAuthoritative: false, authorities: [soa] }, 512)
  t.equal(lifetimeSeconds(no), 60)
})

void t.test('a response matches its query by id and case-insensitive name', async (t) => {
  const query = plainQuery('WWW.example.org')
  const reply = writeReply(plainQuery('www.Example.org'), { code: 'NOERROR', isAuthoritative: false }, 512)
  t.equal(isReplyTo(reply, query, 5), true)
  t.equal(isReplyTo(reply, query, 6), false)
  t.equal(isReplyTo(reply, plainQuery('www.example.com'), 5), false)
  t.equal(isReplyTo(writeQuery(query, 5), query, 5), false, 'a query is not a response')
})

void t.test('malformed queries are refused or ignored without reading out of bounds', async (t) => {
  const good = encode({ type: 'query', id: 5, questions: [{ type: 'A', name }] })
  t.equal(readQuery(encode({ type: 'response', id: 5, questions: [{ type: 'A', name }] })), undefined)
  t.equal(readQuery(good.subarray(0, 11)), undefined)
  for (let length = 12; length < good.length; length += 1)
    t.equal(readQuery(good.subarray(0, length)), 'FORMERR')
  const update = Buffer.from(good)
  update[2] = 5 << 3
  t.equal(readQuery(update), 'NOTIMP')
  t.throws(() => truncatedTo(new Uint8Array(600), 512), /malformed/)
})
