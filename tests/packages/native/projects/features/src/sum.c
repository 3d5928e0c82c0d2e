struct pair { double weight; long count; };

struct pair add(struct pair a, struct pair b) { return (struct pair){a.weight + b.weight, a.count + b.count}; }
