import t from 'tap'
import { defaultFeatures } from '../features.ts'
import type { FieldError } from '../meta/field-error.ts'
import { trusted } from '../meta/json.ts'
import type { Ingress, IngressClass, NetworkPolicy, NetworkPolicyPeer, NetworkPolicyPort } from '../types.ts'
import { ingressClasses } from './ingress-class.ts'
import { ingresses } from './ingress.ts'
import { networkPolicies } from './network-policy.ts'

const texts = (problems: readonly FieldError[]) =>
  problems.map(({ field, message }) => `${field}: ${message}`)
const object = <T>(spec: unknown): T => trusted<T>({ metadata: { name: 'a' }, spec })

void t.test(
  'a peer is either a selector or an ipBlock, whose exceptions must be inside its CIDR',
  async (t) => {
    const of = (...from: readonly NetworkPolicyPeer[]) =>
      texts(
        networkPolicies.validate(
          object<NetworkPolicy>({ podSelector: {}, ingress: [{ from }] }),
          defaultFeatures,
        ),
      )
    t.same(of({ podSelector: {} }, { ipBlock: { cidr: '10.0.0.0/8', except: ['10.1.0.0/16'] } }), [])
    t.same(of({}), ['spec.ingress[0].from[0]: Required value: must specify a peer'])
    t.same(of({ podSelector: {}, ipBlock: { cidr: 'fd00::/8' } }), [
      'spec.ingress[0].from[0]: Forbidden: may not specify both ipBlock and another peer',
    ])
    t.match(of({ ipBlock: { cidr: '10.0.0.0' } }), [
      /ipBlock\.cidr: Invalid value: "10\.0\.0\.0": must be a valid CIDR/,
    ])
    t.match(of({ ipBlock: { cidr: '10.0.0.0/8', except: ['10.0.0.0/8'] } }), [
      /except\[0\].*strict subset of `cidr`/,
    ])
    t.match(of({ ipBlock: { cidr: '10.0.0.0/8', except: ['fd00::/8'] } }), [/strict subset/])
  },
)

void t.test('endPort requires a numeric port', async (t) => {
  const of = (port: NetworkPolicyPort) =>
    texts(
      networkPolicies.validate(
        object<NetworkPolicy>({ podSelector: {}, egress: [{ ports: [{ protocol: 'TCP', ...port }] }] }),
        defaultFeatures,
      ),
    )
  t.same(of({ port: 80, endPort: 90 }), [])
  t.same(of({ port: 'http' }), [])
  t.match(of({ port: 80, endPort: 79 }), [/endPort.*greater than or equal to `port`/])
  t.match(of({ endPort: 79 }), [/may not be specified when `port` is not specified/])
  t.match(of({ port: 'http', endPort: 79 }), [/may not be specified when `port` is non-numeric/])
  t.match(of({ port: 0 }), [/port: Invalid value: 0: must be between 1 and 65535/])
})

void t.test('Ingress hosts and paths are validated', async (t) => {
  const backend = { service: { name: 'web', port: { number: 80 } } }
  const of = (host: string, path = '/', pathType = 'Prefix', more = {}) => {
    const rules = [{ host, http: { paths: [{ path, pathType, backend }] } }]
    return texts(ingresses.validate(object<Ingress>({ rules, ...more }), defaultFeatures))
  }
  for (const host of ['', 'a.example.com', '*.example.com']) t.same(of(host), [], host)
  t.match(of('10.0.0.1'), [/must be a DNS name, not an IP address/])
  t.match(of('a.*.com'), [/wildcard DNS-1123 subdomain/])
  for (const path of ['/a//b', '/a/../b', '/a%2fb', '/a/..']) t.equal(of('', path).length, 1, path)
  t.match(of('', 'a'), [/must be an absolute path/])
  t.same(of('', '', 'ImplementationSpecific'), [])
  t.match(of('', '/', 'Prefix', { tls: [{ hosts: ['A'], secretName: '_' }] }), [
    /tls\[0\]\.hosts\[0\]/,
    /secretName/,
  ])
  const resource = { kind: '', name: 'a/b' }
  t.match(texts(ingresses.validate(object<Ingress>({ defaultBackend: { resource } }), defaultFeatures)), [
    /resource\.kind: Required/,
    /resource\.name: .*may not contain/,
  ])
})

void t.test('the controller of an IngressClass must be a domain-prefixed path', async (t) => {
  const of = (spec: unknown) =>
    texts(ingressClasses.validate(ingressClasses.setDefaults(object<IngressClass>(spec)), defaultFeatures))
  t.same(of({ controller: 'example.com/nginx' }), [])
  t.match(of({ controller: 'nginx' }), [/must be a domain-prefixed path/])
  t.match(of({ controller: 'a.b/c', parameters: { kind: 'K', name: 'n', namespace: 'x' } }), [
    /namespace: Forbidden: `parameters\.scope` is set to 'Cluster'/,
  ])
  t.match(of({ controller: 'a.b/c', parameters: { kind: 'K', name: 'n', scope: 'Namespace' } }), [
    /namespace: Required/,
  ])
})
