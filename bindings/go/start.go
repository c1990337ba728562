package holdfast

import (
	"context"
	"time"
)

const (
	// An address is near if it responds within this time after the fastest one, or within half of
	// the fastest one's response time.
	nearWithin = 10 * time.Millisecond
	// How long the first lock waits for the fastest address.
	startWithin = time.Second
)

// startNearby prefers a random one of the nearest addresses, so that one hung node doesn't make all
// clients reconnect at once. The addresses have just responded to the survey. It asks them again,
// because only some of those responses had to wait for a handshake.
func (c *cell) startNearby(targets []target) {
	for _, e := range c.endpoints {
		if !e.usesTLS() { // another transport could change the client's identity
			return
		}
	}
	if len(targets) < 2 {
		return
	}
	targets = shuffled(targets)
	near := c.findNear(targets)
	for _, t := range targets {
		if near[t] {
			c.mutex.Lock()
			c.preferred, c.renewedAt, c.startedAt = t, 0, now()
			c.mutex.Unlock()
			c.renewer.moveTo(t)
			return
		}
	}
}

// findNear ignores nodes that know no leader. It lets the requests to distant addresses continue,
// so that their connections stay open.
func (c *cell) findNear(targets []target) map[target]bool {
	began, responded := now(), make(chan target, len(targets))
	for _, t := range targets {
		go func(t target) {
			ctx, cancel := withTimeout(c.ctx, surveyWithin)
			defer cancel()
			if got, err := c.pool.try(ctx, t, statusRequest); err == nil && got.Leader != 0 {
				responded <- t
			}
		}(t)
	}
	ctx, stop := context.WithCancel(c.ctx)
	defer stop()
	defer afterFunc(startWithin, stop).Stop()
	near := map[target]bool{}
	for len(near) < len(targets) {
		select {
		case t := <-responded:
			if near[t] = true; len(near) == 1 {
				defer afterFunc(longer(nearWithin, (now()-began)/2), stop).Stop()
			}
		case <-ctx.Done():
			return near
		}
	}
	return near
}

func shuffled(targets []target) (result []target) {
	for len(targets) > 0 {
		i := len(targets) - 1 - int(random()%uint64(len(targets)))
		result, targets = append(result, targets[i]), append(targets[:i:i], targets[i+1:]...)
	}
	return result
}
