import t from 'tap'
import { formatIpAddress, isInBlock, isStrictlyInside, parseIpAddress, parseIpBlock } from './ip-address.ts'

const canonical = (text: string) => {
  const address = parseIpAddress(text)
  return address && formatIpAddress(address)
}

void t.test('all notations of an address have the same canonical form', async (t) => {
  t.equal(canonical('10.0.255.1'), '10.0.255.1')
  t.equal(canonical('2001:0DB8:0:0:1:0:0:1'), '2001:db8::1:0:0:1')
  t.equal(canonical('::'), '::')
  t.equal(canonical('::ffff:10.1.2.3'), '::ffff:a01:203')
  t.equal(canonical('1:0:3:4:5:6:7:8'), '1:0:3:4:5:6:7:8')
  t.equal(canonical('fd00::'), 'fd00::')
})

void t.test('invalid addresses are rejected', async (t) => {
  for (const text of [
    '',
    '10.0.0',
    '10.0.0.256',
    '010.0.0.1',
    '1::2::3',
    '1:2:3',
    '::12345',
    'x::1',
    '1:2:3:4:5:6:7::8:9',
  ])
    t.equal(parseIpAddress(text), undefined, text)
  for (const text of ['10.0.0.0', '10.0.0.0/33', '10.0.0.0/', '10.0.0.0/08', 'fd00::/129', '10.0.0.0/8/8'])
    t.equal(parseIpBlock(text), undefined, text)
})

void t.test('a CIDR contains the addresses of its family that match its prefix', async (t) => {
  const block = parseIpBlock('10.244.3.0/24')
  const wide = parseIpBlock('10.244.9.9/16')
  const six = parseIpBlock('fd00:10::/64')
  if (!block || !wide || !six) throw new Error('no blocks')
  const holds = (one: typeof block, text: string) => {
    const address = parseIpAddress(text)
    return address !== undefined && isInBlock(one, address)
  }
  t.same(
    ['10.244.3.0', '10.244.3.255', '10.244.4.0', '10.244.2.255', '::af4:301'].map((text) =>
      holds(block, text),
    ),
    [true, true, false, false, false],
  )
  t.same([holds(six, 'fd00:10::ffff'), holds(six, 'fd00:10:0:1::')], [true, false])
  t.same([block.hasHostBits, wide.hasHostBits], [false, true])
  t.same(
    [isStrictlyInside(wide, block), isStrictlyInside(block, wide), isStrictlyInside(wide, wide)],
    [true, false, false],
  )
})
