import t from 'tap'
import { proxyFor } from './proxy-rules.ts'

t.test('NO_PROXY matches domains, ports, addresses and CIDRs; loopback is never proxied', async (t) => {
  const environment = {
    https_proxy: 'proxy.test:3128',
    NO_PROXY: 'A.test, .b.test,*.c.test,d.test:443,10.0.0.0/8,fd00::1,',
  }
  const proxyOf = (host: string) => proxyFor(environment, new URL(`https://${host}`))?.href
  for (const host of [
    'a.test',
    'x.a.test:1',
    'x.b.test',
    'x.c.test',
    'd.test',
    '10.1.2.3',
    '[fd00::1]',
    'localhost',
  ])
    t.equal(proxyOf(host), undefined, host)
  for (const host of ['aa.test', 'b.test', 'd.test:5000', '192.0.2.1'])
    t.equal(proxyOf(host), 'http://proxy.test:3128/', host)
  t.equal(proxyFor(environment, new URL('http://e.test')), undefined, 'plain HTTP uses HTTP_PROXY')
})

t.test('an unsupported proxy is an error that does not reveal its password', async (t) => {
  t.throws(() => proxyFor({ HTTPS_PROXY: 'socks5://u:secret@proxy.test' }, new URL('https://a.test')), {
    message: /^HTTPS_PROXY must be an http:\/\/ or https:\/\/ URL$/,
  })
})
