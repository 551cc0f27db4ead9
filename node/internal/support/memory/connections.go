package memory

// leastConnectionBytes is the part of programBytes that connections may always use.
const leastConnectionBytes = 12 << 20

// ConnectionBytes returns how much memory the connections of callers may use now. They may borrow
// the room that the data does not need yet, and give it back as the data grows. They never count as
// data, so they change no verdict.
func (b *Budget) ConnectionBytes() int64 {
	if b.Max() == 0 {
		return unlimited
	}
	data := heapPart(b.Max(), fullDataPart*b.Usage().Load)
	return leastConnectionBytes + max(0, heapPart(b.Max(), sharedPart)-data)
}
