// An independent peer: js-libp2p connects to an Assize node over TCP, Noise and yamux, and receives
// its gossip. `../js.rs` runs this script.
//
//     node peer.mjs /ip4/127.0.0.1/tcp/4720/p2p/12D3KooW…
//
// The script prints each event to stdout as a line of JSON, in this order: `connected`; `identified`, with
// `agent` and `protocols`; `subscribed`, when each peer knows that the other one subscribes to feeds;
// `ping`; then `gossip` for each message, with `bytes` and `hex`. It prints `disconnected` if the node
// disconnects. It exits with 0 when its stdin ends, and with 1 after an error.

import { once } from 'node:events'

import { gossipsub, StrictNoSign } from '@libp2p/gossipsub'
import { identify } from '@libp2p/identify'
import { noise } from '@libp2p/noise'
import { ping } from '@libp2p/ping'
import { tcp } from '@libp2p/tcp'
import { yamux } from '@libp2p/yamux'
import { multiaddr } from '@multiformats/multiaddr'
import { blake3 } from '@noble/hashes/blake3.js'
import { createLibp2p } from 'libp2p'

const FEED = '/assize/feed/1'

/** Maximum run time in milliseconds. It is shorter than the timeout of the test. */
const LIFE = 55_000

const report = (event, rest) => console.log(JSON.stringify({ event, ...rest }))

setTimeout(() => { throw new Error('the test did not stop this script in time') }, LIFE)
process.stdin.on('end', () => process.exit(0)).resume()

const peer = await createLibp2p({
  transports: [tcp()],
  connectionEncrypters: [noise()],
  streamMuxers: [yamux()],
  services: {
    identify: identify(),
    ping: ping(),
    // Messages have no author, sequence number or signature. Their id depends only on their bytes.
    gossip: gossipsub({
      globalSignaturePolicy: StrictNoSign,
      msgIdFn: ({ data }) => blake3(data).subarray(0, 20)
    })
  }
})
const { gossip } = peer.services

gossip.addEventListener('message', ({ detail: { data } }) => {
  report('gossip', { bytes: data.length, hex: Buffer.from(data).toString('hex') })
})
gossip.subscribe(FEED)
peer.addEventListener('peer:disconnect', () => report('disconnected'))

const identified = once(peer, 'peer:identify')
// A peer adds the other one to its mesh only after it has announced its own subscriptions.
const grafted = once(gossip, 'gossipsub:graft')

const address = multiaddr(process.argv[2])
const { remotePeer } = await peer.dial(address)
report('connected')

const [{ detail: { agentVersion, protocols } }] = await identified
report('identified', { agent: agentVersion, protocols })

await grafted
if (!gossip.getSubscribers(FEED).some(id => id.equals(remotePeer))) throw new Error('not subscribed')
report('subscribed')

await peer.services.ping.ping(address)
report('ping', { ok: true })
