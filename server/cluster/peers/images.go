package peers

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/internal/vfs"
	"github.com/upkeep-kv/upkeep/proto/peerpb"
	"github.com/upkeep-kv/upkeep/raftnode"
	"github.com/upkeep-kv/upkeep/raftnode/transport"
)

// imageStall is the time without progress after which receiving an image fails. It is longer than the minute after which the sender gives
// up a broken stream.
const imageStall = 2 * time.Minute

// imageName is the temporary name of a received image. The next start deletes it; see package datadir.
const imageName = "tmp-rebuild.db"

var errUnwantedImage = errors.New("this member has not requested this database image")

// Image is a received database file.
type Image struct {
	File        string
	Index, Term uint64
	ConfState   *raftpb.ConfState
	SizeBytes   int64
}

// Images receives databases from other members. They are either requested by this member, to replace its own database, or staged for an
// online restore.
type Images struct {
	snapDir        string
	files          vfs.FS
	logger         *zap.Logger
	requestTimeout time.Duration
	stopping       <-chan struct{}

	mu struct {
		sync.Mutex
		expected map[string]*expectedImage
	}
}

// NewImages returns an Images that stores files in snapDir. requestTimeout is how long a sender may take to respond to a request. When the
// channel stopping is closed, calls that wait for images return. stopping may be nil.
func NewImages(snapDir string, files vfs.FS, requestTimeout time.Duration, stopping <-chan struct{}, logger *zap.Logger) *Images {
	return &Images{snapDir: snapDir, files: files, requestTimeout: requestTimeout, stopping: stopping, logger: logger}
}

type expectedImage struct {
	// file is the path to which the received image is moved.
	file string
	// progress has capacity 1. It contains the latest number of received bytes, and the total number.
	progress chan [2]uint64
	received chan Image // capacity 1
	failed   chan error // capacity 1
}

// expect registers an image that another member will send. All other images are rejected. The caller must call forget when it no longer
// waits for the image.
func (i *Images) expect(name, file string) (e *expectedImage, forget func()) {
	e = &expectedImage{
		file: file, progress: make(chan [2]uint64, 1), received: make(chan Image, 1), failed: make(chan error, 1),
	}
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.mu.expected == nil {
		i.mu.expected = map[string]*expectedImage{}
	}
	i.mu.expected[name] = e
	return e, func() {
		i.mu.Lock()
		defer i.mu.Unlock()
		delete(i.mu.expected, name)
	}
}

func (i *Images) find(name string) *expectedImage {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.mu.expected[name]
}

// await blocks until the image has been received, and returns it.
func (e *expectedImage) await(ctx context.Context, stopping <-chan struct{}, report func(done, total int64)) (Image, error) {
	stall := time.NewTimer(imageStall)
	defer stall.Stop()
	for {
		select {
		case got := <-e.received:
			return got, nil
		case err := <-e.failed:
			return Image{}, fmt.Errorf("cannot store the database image: %w", err)
		case p := <-e.progress:
			report(int64(p[0]), int64(p[1]))
			stall.Reset(imageStall)
		case <-stall.C:
			return Image{}, fmt.Errorf("the transfer of the database image has made no progress for %s", imageStall)
		case <-stopping:
			return Image{}, raftnode.ErrStopped
		case <-ctx.Done():
			return Image{}, context.Cause(ctx)
		}
	}
}

// ImageArrives records the progress of a transfer. It returns an error if no image with this name is expected.
func (i *Images) ImageArrives(name string, received, size uint64) error {
	if _, staged := stagedSum(name); staged {
		return nil
	}
	e := i.find(name)
	if e == nil {
		return errUnwantedImage
	}
	select {
	case <-e.progress:
	default:
	}
	select {
	case e.progress <- [2]uint64{received, size}:
	default:
	}
	return nil
}

// ImageFailed ends the wait for an image, if there is one.
func (i *Images) ImageFailed(name string, err error) {
	if e := i.find(name); e != nil {
		select {
		case e.failed <- err:
		default:
		}
	}
}

// ImageReceived moves a received and verified file to the path that was registered for it. If it returns an error, the caller must remove
// the file.
func (i *Images) ImageReceived(name string, index, term uint64, confState *raftpb.ConfState, file string) error {
	if sum, staged := stagedSum(name); staged {
		return i.Stage(file, sum)
	}
	e := i.find(name)
	if e == nil {
		return errUnwantedImage
	}
	info, err := os.Stat(file)
	if err != nil {
		return err
	}
	if err := i.files.Rename(file, e.file); err != nil { // not durable, because the next start deletes the file anyway
		return err
	}
	select {
	case e.received <- Image{File: e.file, Index: index, Term: term, ConfState: confState, SizeBytes: info.Size()}:
		return nil
	default:
		return errUnwantedImage // an image with this name was already received
	}
}

// Fetch copies the database of another member. The copy includes everything that was committed before the call.
func (i *Images) Fetch(ctx context.Context, through *transport.Transport, from uint64, report func(done, total int64)) (Image, error) {
	return i.receive(ctx, through, from, 0, &peerpb.ImageRequest{}, report)
}

// FetchApplied copies the database of another member in its current state. It returns an error if that member has not applied the log up to
// the given index.
func (i *Images) FetchApplied(ctx context.Context, through *transport.Transport, from, atLeast uint64) (Image, error) {
	return i.receive(ctx, through, from, atLeast, &peerpb.ImageRequest{AsApplied: true}, func(int64, int64) {})
}

func (i *Images) receive(
	ctx context.Context, through *transport.Transport, from, atLeast uint64, request *peerpb.ImageRequest,
	report func(done, total int64),
) (Image, error) {
	name := "rebuild-" + rand.Text()
	e, forget := i.expect(name, filepath.Join(i.snapDir, imageName))
	defer forget()
	conn, err := through.Conn(from)
	if err != nil {
		return Image{}, err
	}
	asked, cancel := context.WithTimeout(ctx, i.requestTimeout)
	request.Hello, request.Image = through.Hello(from), name
	resp, err := peerpb.NewPeerClient(conn).RequestImage(asked, request)
	cancel()
	switch {
	case err != nil:
		return Image{}, fmt.Errorf("cannot request the database of member %x: %w", from, err)
	case resp.Index < atLeast:
		return Image{}, fmt.Errorf("member %x has applied the log only up to index %d, but index %d is required", from, resp.Index, atLeast)
	}
	if err := through.CheckRoom(resp.SizeBytes); err != nil {
		return Image{}, err
	}
	return e.await(ctx, i.stopping, report)
}
