import t from 'tap'
import { createNodePlatform } from '../../lib/platform/node/platform.ts'
import { createBalancerRules } from './balancer-rules.ts'
import { createFakeKernelRules } from './kernel-rules.fixture.ts'

void t.test("a load balancer's rules need no fib, which the kernel of WSL2 may lack", async (t) => {
  const kernel = createFakeKernelRules()
  const write = createBalancerRules(
    createNodePlatform({ component: 'test', logLevel: 'silent' }),
    kernel,
    'host',
  )
  const targets = [{ ip: '10.244.1.5', port: 8080 }]
  const port = { id: 'web', address: '10.64.128.1', protocol: 'tcp', port: 80 } as const
  await write(
    [{ ...port, targets, serving: targets, affinitySeconds: 60, sourceRanges: ['10.0.0.0/8'] }],
    false,
  )
  t.match(kernel.nftScripts.join(), 'dnat to 10.244.1.5:8080')
  t.notMatch(kernel.nftScripts.join(), /\bfib\b/)
})
