import t from 'tap'
import { addressProblem } from './proxyable-address.ts'

void t.test('allows global unicast addresses', (t) => {
  for (const host of ['10.244.1.7', '192.168.0.9', '1.2.3.4', 'fd00::7', '2001:db8::1', '::ffff:10.0.0.1'])
    t.equal(addressProblem(host), undefined, host)
  t.end()
})

void t.test('rejects loopback, link-local, unspecified, multicast and broadcast addresses', (t) => {
  for (const host of [
    '127.0.0.1',
    '127.8.9.10',
    '0.0.0.0',
    '169.254.169.254',
    '224.0.0.1',
    '255.255.255.255',
    '::',
    '::1',
    'fe80::1',
    'ff02::1',
    '::ffff:127.0.0.1',
    '::ffff:a9fe:a9fe',
  ])
    t.equal(addressProblem(host), 'address not allowed', host)
  for (const host of ['', 'localhost', '127.1', '2130706433', '0x7f.0.0.1', '10.0.0.1:80', '10.0.0.1@x'])
    t.match(addressProblem(host), /invalid IP address/, host)
  t.end()
})
